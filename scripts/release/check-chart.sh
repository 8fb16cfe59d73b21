#!/bin/sh
# Regenerates the derived files: the chart's schema, its copies of deploy/prometheus, and the
# plain manifests. Then tests what the chart renders. Needs helm; `scripts/suite.sh kubernetes` installs it for real.
set -eu
# shellcheck source=bin/help.sh
. "$(dirname "$0")/../../bin/help.sh" && help_or_version "$@"
cd "$(dirname "$0")/../.."
chart=deploy/kubernetes/ledgermq
scripts/build.sh --quick
node scripts/release/chart-schema.js >"$chart/values.schema.json"
node_modules/.bin/biome format --write "$chart/values.schema.json" >/dev/null
cp deploy/prometheus/grafana.json deploy/prometheus/ledgermq.rules.yml "$chart/files/"
helm lint --quiet --strict --kube-version 1.34.0 "$chart"
helm template ledgermq "$chart" --kube-version 1.34.0 --namespace default --no-hooks >deploy/kubernetes/ledgermq.yaml
helm template ledgermq "$chart" --kube-version 1.34.0 --namespace default |
  node scripts/release/secrets-job.js >deploy/kubernetes/secrets.yaml
scripts/test-one.sh test/programs/kubernetes/chart.test.ts
