#!/bin/sh
# The entrance to all tests (docs/internals/testing.md). test/runner/suites.ts declares the suites.
#   scripts/suite.sh                      lists the suites, when to run them, and what this machine lacks for them
#   scripts/suite.sh --list WORD          lists those whose description has this word, such as src/raft
#   scripts/suite.sh NAME [ARGUMENT ...]  builds, and runs one
#   scripts/suite.sh --report FILE NAME [ARGUMENT ...]
#                                         also writes its results as TAP, and fails if any part of it did not run
set -eu
cd "$(dirname "$0")/.."
scripts/build.sh --quick
exec node build/test/runner/suite.js "$@"
