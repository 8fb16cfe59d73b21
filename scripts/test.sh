#!/bin/sh
# All checks of a change, with their own set-up: format and lint, types, build, tests.
# The last line counts the tests. With TAP_REPORTS set, the reports stay in that folder.
# With "--fast", slow tests are left out: test/helpers/runTests.ts says which.
set -eu
cd "$(dirname "$0")/.."

scripts/build.sh --all

reports="${TAP_REPORTS:-}"
if [ -z "$reports" ]; then
  reports="$(mktemp -d)"
  trap 'rm -rf "$reports"' EXIT
fi
# Programs in the background ignore SIGINT.
trap 'trap "" TERM; kill 0; exit 130' INT
status=0
(
  if node_modules/.bin/biome check . >&2; then verdict=ok; else verdict="not ok"; fi
  echo "$verdict 1 - format and lint" >"$reports/lint.tap"
) &
node build/test/helpers/runTests.js "$reports" "$@" || status=1
wait
node build/test/helpers/countTests.js "$reports"/*.tap || status=1
exit "$status"
