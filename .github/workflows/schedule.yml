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
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # a test builds the last release
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 26
          cache: npm
      - uses: actions/setup-java@v4
        with:
          distribution: temurin
          java-version: 17
      - run: sudo -E env "PATH=$PATH" bash .ci/run "$SCHEDULE" --part "$PART"
        env:
          SCHEDULE: ${{ inputs.schedule }}
          PART: ${{ matrix.part }}/${{ strategy.job-total }}
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: ${{ inputs.schedule }}-${{ matrix.part }}
          path: |
            .tap/schedules
            seed-search.jsonl
          include-hidden-files: true
          overwrite: true
          retention-days: 90
