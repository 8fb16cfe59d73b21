#!/bin/sh
# Copies the version of package.json to the files that Helm and kubectl read. `npm version` runs it.
set -eu
# shellcheck source=bin/help.sh
. "$(dirname "$0")/../../bin/help.sh" && help_or_version "$@"
cd "$(dirname "$0")/../.."
version="$(node -p 'require("./package.json").version')"
chart=deploy/kubernetes/ledgermq/Chart.yaml
sed -E "s/^(version|appVersion): .*/\1: $version/" "$chart" >"$chart.new"
mv "$chart.new" "$chart"
scripts/release/check-chart.sh
git add deploy/kubernetes
