#!/bin/sh
# Compiles, then runs the named tests: scripts/test-one.sh test/broker/pop.test.ts …
# Types are not checked here, which would take longer than most tests: "npm run check" does that.
set -eu
cd "$(dirname "$0")/.."
if [ $# = 0 ]; then
  echo "Name at least one test file: scripts/test-one.sh test/protocol/frames.test.ts" >&2
  exit 2
fi
case "$*" in
  # These tests read the type declarations.
  *test/packages/*) scripts/build.sh --all ;;
  *) scripts/build.sh --quick ;;
esac
status=0
for file in "$@"; do
  file="${file#"$PWD"/}"
  file="${file#./}"
  node --enable-source-maps "build/${file%.ts}.js" || status=1
done
exit "$status"
