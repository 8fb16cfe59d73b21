# Runs the night schedule of test/runner/suites.ts, and checks the dependencies. See docs/internals/testing.md.
name: Nightly
on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:
permissions:
  contents: read
jobs:
  suites:
    uses: ./.github/workflows/schedule.yml
    with:
      schedule: night
  # CI runs the long tests only on the newest Node.js.
  node:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        node: [20, 22, 24]
    steps:
      - uses: actions/checkout@11d5960a326750d5838078e36cf38b85af677262 # v4.4.0
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with:
          node-version: ${{ matrix.node }}
          cache: npm
      - run: sudo -E env "PATH=$PATH" bash .ci/run --only thorough
  dependencies:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@11d5960a326750d5838078e36cf38b85af677262 # v4.4.0
        with:
          persist-credentials: false
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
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
