#!/bin/sh
# Builds the documentation site in build/site. Fails on a dead link. With "--serve", it then serves the site on this machine.
# DOCS_BASE=/path/ builds it for a web server that publishes it below that path.
# VitePress is in a separate package, docs/site, so that building LedgerMQ does not install it.
set -eu
# shellcheck source=bin/help.sh
. "$(dirname "$0")/../../bin/help.sh" && help_or_version "$@"
cd "$(dirname "$0")/../../docs/site"
if [ ! -e node_modules/.package-lock.json ] || [ -n "$(find package-lock.json -newer node_modules/.package-lock.json)" ]; then
  npm ci --no-audit --no-fund --loglevel=error >&2
  touch node_modules/.package-lock.json
fi
node stage.js
node_modules/.bin/vitepress build
if [ "${1:-}" = --serve ]; then exec node_modules/.bin/vitepress preview; fi
