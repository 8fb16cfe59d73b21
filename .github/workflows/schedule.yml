# Runs a long schedule of test/runner/suites.ts in parts, because a job may take six hours at most.
name: Schedule
on:
  workflow_call:
    inputs:
      schedule: { type: string, required: true }
  workflow_dispatch:
    inputs:
      schedule: { type: choice, options: [night, release] }
permissions:
  contents: read
jobs:
  steps:
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    strategy:
      fail-fast: false
      matrix:
        part: [1, 2, 3, 4]
    steps:
      - uses: actions/checkout@11d5960a326750d5838078e36cf38b85af677262 # v4.4.0
        with:
          fetch-depth: 0 # a test builds the last release
          persist-credentials: false
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with:
          node-version: 26
          cache: npm
      - uses: actions/setup-java@cf277c60eb25467037889841efdb72551f06f6c3 # v4.9.1
        with:
          distribution: temurin
          java-version: 17
      - run: sudo -E env "PATH=$PATH" bash .ci/run "$SCHEDULE" --part "$PART"
        env:
          SCHEDULE: ${{ inputs.schedule }}
          PART: ${{ matrix.part }}/${{ strategy.job-total }}
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        if: always()
        with:
          name: ${{ inputs.schedule }}-${{ matrix.part }}
          path: |
            .tap/schedules
            seed-search.jsonl
          include-hidden-files: true
          overwrite: true
          retention-days: 90
