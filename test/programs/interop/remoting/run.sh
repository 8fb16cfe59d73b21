#!/usr/bin/env bash
# Runs the scenarios with RocketMQ's Java and Go clients against a cluster, and prints TAP. See README.md.
# Built into INTEROP_CACHE (or "ledgermq-interop" in the XDG cache folder), again when a source has changed.
set -euo pipefail
here="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
cache="${INTEROP_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/ledgermq-interop}/remoting"

usage() {
  cat <<'TEXT'
run.sh --namesrv HOST:PORT [--cluster RaftCluster] [--broker RaftNode00]
    [--client java-VERSION|go|all]            comma-separated; default java-4.9.8; all: java-4.9.8,java-5.3.3,go
    [--group GROUP|SCENARIO|all|everything]   comma-separated; all leaves out acl, timer, failover and guarantees
    [--jobs 4]                                scenarios that run at a time
    [--list]                                  prints the scenarios' names, and runs none
  Java only:
    [--access-key KEY --secret-key SECRET]    all clients sign their requests
    [--kill-leader CMD] [--restore CMD] [--restart CMD]   hooks, with BROKER_ADDR=host:port in their environment
    [--repeat N]                              runs every scenario N times
    [--trace]                                 prints the stack traces of failures
TEXT
}

client=java-4.9.8 group=all common=(--jobs 4) java_only=()
while (($#)); do
  case $1 in
    --client) client=$2 && shift 2 ;;
    --group) group=$2 && shift 2 ;;
    --list) common+=("$1") && shift ;;
    --namesrv | --cluster | --broker | --jobs) common+=("$1" "$2") && shift 2 ;;
    --trace) java_only+=("$1") && shift ;;
    --access-key | --secret-key | --kill-leader | --restore | --restart | --repeat) java_only+=("$1" "$2") && shift 2 ;;
    --help | -h) usage && exit 0 ;;
    *) echo "Unknown option $1." >&2 && usage >&2 && exit 2 ;;
  esac
done
if [ "$client" = all ]; then client=java-4.9.8,java-5.3.3,go; fi

# is_stale SOURCES OUTPUT
is_stale() { [ ! -e "$2" ] || [ -n "$(find "$1" -newer "$2" -type f -print -quit)" ]; }

run_java() {
  local version=$1 out=$cache/java-$1
  mkdir -p "$out/home"
  if is_stale "$here/java" "$out/built"; then
    echo "Building the scenarios with the Java client $version …" >&2
    mvn -q -B -f "$here/java/pom.xml" "-Dinterop.build=$out" "-Drocketmq.version=$version" \
      "-Drocketmq.major=${version%%.*}" process-classes >&2 || return
    touch "$out/built"
  fi
  java -Xmx256m -XX:MaxDirectMemorySize=192m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 "-Duser.home=$out/home" \
    "-Drocketmq.client.logRoot=$out/home/logs" -Drocketmq.client.logLevel=WARN \
    "-Drocketmq.client.localOffsetStoreDir=$out/home/offsets" -cp "$out/classes:$(<"$out/classpath")" \
    ledgermq.interop.Runner --label "java-$version" "${common[@]}" ${java_only[@]+"${java_only[@]}"} "$group"
}

run_go() {
  local out=$cache/go
  mkdir -p "$out"
  if is_stale "$here/go" "$out/interop"; then
    echo "Building the scenarios with the Go client …" >&2
    (cd "$here/go" && go build -buildvcs=false -o "$out/interop" .) || return
  fi
  if [ -z "$("$out/interop" --list "$group")" ]; then
    echo "# go: no scenario in $group"
    return
  fi
  "$out/interop" "${common[@]}" "$group" 2>"$out/stderr"
}

status=0
for one in ${client//,/ }; do
  case $one in
    java-*) run_java "${one#java-}" || status=1 ;;
    go) run_go || status=1 ;;
    *) echo "Unknown client $one." >&2 && exit 2 ;;
  esac
done
exit "$status"
