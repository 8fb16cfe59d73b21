#!/usr/bin/env bash
# run.sh HOST:PORT RESTART: counts words with RocketMQ Streams 1.1.0 against the name server there, and prints TAP. The counts must
# go on after the program has ended and the command RESTART has restarted the brokers.
set -eu
here="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
out="${INTEROP_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/ledgermq-interop}/streams"
namesrv="$1"
restart="$2"
topic=Lines
log="$(mktemp)"
pid=

mkdir -p "$out/home"
if [ ! -e "$out/built" ] || [ -n "$(find "$here" -newer "$out/built" -type f -print -quit)" ]; then
  echo "Building the word count …" >&2
  mvn -q -B -f "$here/pom.xml" "-Dinterop.build=$out" process-classes >&2
  touch "$out/built"
fi

stop() {
  if [ -n "$pid" ]; then kill "$pid" 2>/dev/null || true; fi
  wait
  pid=
}
trap 'stop; rm -f "$log"' EXIT

start() {
  java -Xmx256m -XX:+UseSerialGC "-Duser.home=$out/home" "-Drocketmq.client.logRoot=$out/home/logs" \
    -cp "$out/classes:$(cat "$out/classpath")" ledgermq.streams.WordCount "$namesrv" "$topic" >>"$log" 2>&1 &
  pid=$!
}

say() {
  for _ in $(seq "$1"); do
    "$here/../../../../bin/mqadmin" sendMessage -n "$namesrv" -t "$topic" -p "The quick fox and the lazy dog" >/dev/null
  done
}

# reaches NUMBER TITLE COUNT: waits until both words have their counts.
reaches() {
  for _ in $(seq 120); do
    if grep -q "(key=the, value=$((2 * $3)))" "$log" && grep -q "(key=fox, value=$3)" "$log"; then
      echo "ok $1 - $2"
      return
    fi
    sleep 1
  done
  echo "not ok $1 - $2"
  sed 's/^/# /' "$log" | tail -40
  exit 1
}

# A new consumer begins at the end of a queue, and does so a while after the program has started.
begun() {
  for _ in $(seq 60); do
    if grep -q "(key=ready," "$log"; then return; fi
    "$here/../../../../bin/mqadmin" sendMessage -n "$namesrv" -t "$topic" -p ready >/dev/null
    sleep 1
  done
}

echo 1..2
"$here/../../../../bin/mqadmin" updateTopic -n "$namesrv" -c "${CLUSTER:-RaftCluster}" -t "$topic" -r 1 -w 1 >&2
start
begun
say 5
reaches 1 "words are counted" 5
stop
$restart >&2
start
say 3
reaches 2 "the counts go on after a restart of the program and of the brokers" 8
