#!/usr/bin/env bash
# run.sh HOST:PORT [ACCESS_KEY SECRET_KEY]: runs the scenarios with RocketMQ's Java client against the name server there and prints TAP;
# without the address it only builds them.
# ROCKETMQ_VERSION chooses the client, 4.9.8 when not set.
# Built into INTEROP_CACHE (or "ledgermq-interop" in the XDG cache folder), again when a source has changed.
set -eu
here="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
version="${ROCKETMQ_VERSION:-4.9.8}"
out="${INTEROP_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/ledgermq-interop}/java-$version"
mkdir -p "$out/home"

if [ ! -e "$out/built" ] || [ -n "$(find "$here" -newer "$out/built" -type f -print -quit)" ]; then
  echo "Building the Java scenarios with client $version …" >&2
  mvn -q -B -f "$here/pom.xml" "-Dinterop.build=$out" "-Drocketmq.version=$version" process-classes >&2
  touch "$out/built"
fi
if [ $# = 0 ]; then exit 0; fi
exec java -Xmx256m -XX:+UseSerialGC "-Duser.home=$out/home" "-Drocketmq.client.logRoot=$out/home/logs" \
  -Drocketmq.client.logLevel=WARN "-Drocketmq.client.localOffsetStoreDir=$out/home/offsets" \
  -cp "$out/classes:$(cat "$out/classpath")" ledgermq.interop.Main "$@"
