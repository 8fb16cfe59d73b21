#!/bin/sh
# Installs, checks types, builds, and runs the tests that need only Node.js. The last line counts their cases.
#   --all   also format and lint, and tests with other programs, such as Chromium, where installed
#   --fast  only the files whose first line is "// tier: fast"
# Further arguments select files by the start of their paths: scripts/test.sh --all test/raft
# TEST_MEMORY=FOLDER puts the test directories there: by default /dev/shm, except with --all.
# If TAP_REPORTS is set, the reports are kept in that folder.
set -eu
cd "$(dirname "$0")/.."

# The first type check is long, so it runs beside the tests. Those of --all read its declarations.
if [ -e build/.stamp-all ] || [ "${1:-}" = --all ]; then build=--all; else build=--code; fi
scripts/build.sh "$build"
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
if [ "${1:-}" = --all ]; then
  if node_modules/.bin/biome check . >&2; then verdict=ok; else verdict="not ok"; fi
  echo "$verdict 1 - format and lint" >"$reports/lint.tap"
elif [ "$build" = --code ] && ! scripts/build.sh --types; then
  echo "not ok 1 - the type check passes" >"$reports/types.tap"
fi &
node build/test/runner/runTests.js "$reports" "$@" || status=1
wait
node build/test/runner/countTests.js "$reports"/*.tap || status=1
exit "$status"
