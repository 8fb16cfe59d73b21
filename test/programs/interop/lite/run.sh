#!/usr/bin/env bash
# run.sh HOST:PORT PROXY_PORT KILL [TITLE]: runs the scenarios of lite topics with RocketMQ's Java client for gRPC behind the proxy at that port,
# and prints TAP. The parent topic and its groups are made at the name server's cluster first. KILL is a command that ends the leader;
# TITLE, a part of the only scenario to run.
# Built into INTEROP_CACHE (or "ledgermq-interop" in the XDG cache folder), again when a source has changed.
set -eu
here="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
out="${INTEROP_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/ledgermq-interop}/lite"
mkdir -p "$out/home"

if [ ! -e "$out/built" ] || [ -n "$(find "$here" -newer "$out/built" -type f -print -quit)" ]; then
  echo "Building the lite scenarios …" >&2
  mvn -q -B -f "$here/pom.xml" "-Dinterop.build=$out" process-classes >&2
  touch "$out/built"
fi
admin() { "$here/../../../../bin/mqadmin" "$1" -n "$namesrv" -c RaftCluster "${@:2}" >/dev/null; }
namesrv="$1"
admin updateTopic -t LiteParent -a +message.type=LITE
for group in Order Retry Simple Dead Failover; do
  admin updateSubGroup -g "Lite$group" -r 2 --attributes +lite.bind.topic=LiteParent
done
admin updateSubGroup -g LiteExclusive --attributes "+lite.bind.topic=LiteParent,+lite.sub.model=Exclusive,+lite.sub.client.quota=2"
exec java -Xmx256m -XX:+UseSerialGC "-Duser.home=$out/home" "-Drocketmq.log.root=$out/home/logs" -Drocketmq.log.level=WARN \
  -cp "$out/classes:$(cat "$out/classpath")" ledgermq.lite.Main "127.0.0.1:$2" "${@:3}"
