#!/bin/sh
# Builds the API reference of the TypeScript client in build/api, from its docstrings. Fails on an undocumented export or a dead link.
# The generator needs a compiler with a JavaScript API, which ours lacks, so it is in a separate package, docs/api.
set -eu
# shellcheck source=bin/help.sh
. "$(dirname "$0")/../../bin/help.sh" && help_or_version "$@"
cd "$(dirname "$0")/../.."
scripts/build.sh
cd docs/api
if [ ! -e node_modules/.package-lock.json ] || [ -n "$(find package-lock.json -newer node_modules/.package-lock.json)" ]; then
  npm ci --no-audit --no-fund --loglevel=error >&2
  touch node_modules/.package-lock.json
fi
node_modules/.bin/typedoc
