#!/bin/sh
# Measures the raw data of bench/README.md anew, in about 75 minutes. Each peer runs beside our
# cluster only, because an idle JVM takes a third of a core. bench/usage.md lists what they need.
#
#   bench/measure.sh [NAME ...]   with the recommended Node.js on the PATH; names select files of bench/results
#   NODE_20=DIRECTORY             the directory of Node.js 20's program, for the file node20
set -eu
# shellcheck source=bin/help.sh
. "$(dirname "$0")/../bin/help.sh" && help_or_version "$@"
cd "$(dirname "$0")/.."
names="${*:-zones zones-async rocketmq5 rocketmq5-async rocketmq5-tls rocketmq jobs kinds node20 nats kafka}"

for name in $names; do
  case "$name" in
    rocketmq5 | rocketmq5-async | rocketmq5-tls | rocketmq | kafka) programs="javac mvn" ;;
    zones | zones-async) programs="javac mvn cc" ;;
    nats) programs="${NATS_SERVER:-nats-server}" ;;
    jobs) programs="${REDIS_SERVER:-redis-server}" ;;
    node20) programs="${NODE_20:?}/node" ;;
    kinds) programs= ;;
    *) echo "There is no file $name in bench/results." >&2 && exit 2 ;;
  esac
  for program in $programs; do
    command -v "$program" >/dev/null || { echo "$name needs $program: see bench/usage.md." >&2 && exit 2; }
  done
done

scripts/build.sh --all
# The finished files survive a failure, so that the next run needs only the missing names.
out="${XDG_CACHE_HOME:-$HOME/.cache}/ledgermq-bench/measured-$(git rev-parse --short HEAD)"
mkdir -p "$out"

run() { node build/bench/run.js --quick --space fresh --no-floor --rates 200,1000,2000,4000 --json "$out/$name.json" "$@"; }

for name in $names; do
  case "$name" in
    zones) run --zones --rows threads --seconds 2 --rounds 9 --peers rocketmq5 ;;
    zones-async) run --zones --rows threads --seconds 2 --rounds 9 --peers rocketmq --set flushDiskType=ASYNC_FLUSH ;;
    rocketmq5) run --peers "$name" --rows services,1k,single,batch,java ;;
    rocketmq5-async) run --peers "$name" --rows services,1k,single ;;
    rocketmq | rocketmq5-tls) run --peers "$name" --rows 1k,java ;;
    nats) run --peers "$name" --rows 1k,single ;;
    kafka) run --peers "$name" --rows 1k,single,batch ;;
    kinds) run --rows kinds --messages 20000 ;;
    node20) (PATH="${NODE_20:?}:$PATH" && run --rows 1k,single) ;;
    jobs) node build/bench/scenarios/jobs.js --json "$out/$name.json" ;;
  esac
  echo "Measured $out/$name.json"
done
# At the end, so that each file names an unchanged commit.
cp "$out"/*.json bench/results
rm -r "$out"
node_modules/.bin/biome format --write bench/results
cd bench/results
node ../../build/bench/report/latency.js rocketmq5.json rocketmq5-async.json >../../docs/images/bench-latency.svg
node ../../build/bench/report/comparison.js rocketmq5.json rocketmq.json >../../docs/images/bench.svg
echo "Write the pages with: npm run docs:reference"
