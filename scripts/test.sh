#!/bin/sh
# Installs, builds, and runs the tests that need only Node.js. The last line counts their cases.
#   --all   also types, format and lint, long tests, and tests with other programs, such as Chromium, where installed
#   --fast  only the files whose first line is "// tier: fast"
# Further arguments select files by the start of their paths, and omit format and lint: scripts/test.sh --all test/raft
# TEST_MEMORY=FOLDER puts the test directories there: by default /dev/shm, except with --all.
# If TAP_REPORTS is set, the reports are kept in that folder.
set -eu
# shellcheck source=bin/help.sh
. "$(dirname "$0")/../bin/help.sh" && help_or_version "$@"
cd "$(dirname "$0")/.."
[ -d test ] || { echo "A release has no tests: run them in a clone of the repository." >&2 && exit 2; }

case "${1:-}" in
  --all | --fast) ;;
  -*) echo "Unknown option $1: see --help." >&2 && exit 2 ;;
esac

if [ "${1:-}" = --all ]; then scripts/build.sh --all; else scripts/build.sh --quick; fi
LEDGERMQ_BUILT="$(pwd -P)"
export LEDGERMQ_BUILT

reports="${TAP_REPORTS:-}"
if [ -z "$reports" ]; then
  reports="$(mktemp -d)"
  trap 'rm -rf "$reports"' EXIT
fi
# Programs in the background ignore SIGINT.
trap 'trap "" TERM; kill 0; exit 130' INT
status=0
if [ "$*" = --all ]; then
  if node_modules/.bin/biome check . >&2; then verdict=ok; else verdict="not ok"; fi
  echo "$verdict 1 - format and lint" >"$reports/lint.tap"
fi &
node build/test/runner/runTests.js "$reports" "$@" || status=1
wait
node build/test/runner/countTests.js "$reports"/*.tap || status=1
exit "$status"
