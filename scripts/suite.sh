#!/bin/sh
# The entrance to all tests (docs/internals/testing.md). test/runner/suites.ts declares the suites.
#   scripts/suite.sh                      lists the suites, when to run them, and what this machine lacks for them
#   scripts/suite.sh --list WORD          lists those whose description has this word, such as src/raft
#   scripts/suite.sh NAME [ARGUMENT ...]  builds, and runs one
#   scripts/suite.sh --report FILE NAME [ARGUMENT ...]
#                                         also writes its results as TAP, and fails if any part of it did not run
#   scripts/suite.sh --schedule commit|night|release [--resume] [--list] [--only NAME,NAME]
#                                         runs the steps of a schedule; .ci/run also installs what they need
set -eu
# shellcheck source=bin/help.sh
. "$(dirname "$0")/../bin/help.sh" && help_or_version "${1:-}"
cd "$(dirname "$0")/.."
scripts/build.sh --quick
if [ "${1:-}" = --schedule ]; then
  shift
  exec node build/test/runner/schedule.js "$@"
fi
exec node build/test/runner/suite.js "$@"
