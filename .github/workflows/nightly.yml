# Searches for bugs that the fixed seeds of CI cannot find, and checks the dependencies. See docs/internals/testing.md.
name: Nightly
on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:
    inputs:
      minutes:
        description: Duration of the search, at most 300
        type: number
        default: 120
permissions:
  contents: read
jobs:
  seeds:
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 26
          cache: npm
      - uses: actions/setup-java@v4
        with:
          distribution: temurin
          java-version: 17
          cache: maven
          cache-dependency-path: bench/peers/rocketmq.pom.xml
      # With --report, a target that is skipped fails the job.
      - run: scripts/suite.sh --report "$RUNNER_TEMP/search.tap" search --minutes "$MINUTES" --workers "$(nproc)"
        env:
          MINUTES: ${{ inputs.minutes || 120 }}
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: seed-search
          path: seed-search.jsonl
          retention-days: 90
  exhaustive:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 26
          cache: npm
      - run: scripts/suite.sh exhaustive --verify-keys
  dependencies:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 26
          cache: npm
      - name: The lock file matches package.json, and all its packages can be installed
        run: npm ci --ignore-scripts --no-audit --no-fund
      - name: Known vulnerabilities in what users run
        if: ${{ !cancelled() }}
        run: npm audit --omit=dev
      - name: Critical vulnerabilities in the tools for tests and documents
        if: ${{ !cancelled() }}
        run: |
          status=0
          for folder in . docs/api docs/site; do npm audit --prefix "$folder" --audit-level=critical || status=1; done
          exit "$status"
      - name: Signatures of the registry
        if: ${{ !cancelled() }}
        run: npm audit signatures
      - name: Newer versions, for information
        if: ${{ !cancelled() }}
        run: npm outdated | sed 's/^/    /' >>"$GITHUB_STEP_SUMMARY" || true
      - name: Workflows
        if: ${{ !cancelled() }}
        run: go run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
