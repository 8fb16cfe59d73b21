#!/usr/bin/env bash
# run.sh 4.9.7|5.3.3 [HOST:PORT [CLASS ...]]: RocketMQ's own integration tests of that version against the cluster with this name server; TAP comes
# out, and what the tests print lies beside the build. All that do not ask for objects in a broker's process ("left-out" has the others), or
# those of the classes given, such as tls.TLS_IT. Without an address they are built only. Run by scripts/test/interop.sh --suite; needs a JDK and Maven.
# The suite sends to two brokers, that of 5.3.3 to three: what the cluster lacks of these is started here, each a group by itself.
# The tests come from Maven Central and stay outside of this repository: INTEROP_CACHE, or "ledgermq-interop" in the XDG cache folder.
set -eu
here="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
root="$here/../../../.."
version="${1:?which one: 4.9.7 or 5.3.3}"
nameserver="${2:-}"
wanted=("${@:3}")
out="${INTEROP_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/ledgermq-interop}/suite-$version"
logs="$out/logs"
brokers=2
if [ "$version" = 5.3.3 ]; then brokers=3; fi
# So many classes at a time: most of them wait most of the time.
processes=3

build() {
  local sources=("$here"/*.java "$here/$version/IntegrationTestBase.java")
  if [ -e "$out/built" ] && [ -z "$(find "$here" -newer "$out/built" -type f -print -quit)" ]; then return; fi
  echo "Building RocketMQ's integration tests of $version …" >&2
  rm -rf "$out" && mkdir -p "$out/classes"
  mvn -q -B -f "$here/$version/pom.xml" dependency:build-classpath "-Dmdep.outputFile=$out/classpath" >&2
  if [ "$version" = 5.3.3 ]; then
    mvn -q -B dependency:copy "-Dartifact=org.apache.rocketmq:rocketmq-all:$version:zip:source-release" "-DoutputDirectory=$out" >&2
    (cd "$out" && jar xf "rocketmq-all-$version-source-release.zip")
    # The others are made of brokers in the tests' own process.
    find "$out/rocketmq-all-$version/test/src" -name '*.java' | grep -vE \
      '/(container|autoswitchrole|dledger|grpc|lmq|schema|smoke|route)/|/base/IntegrationTestBase' >"$out/sources"
    sources+=("@$out/sources")
  fi
  javac -nowarn -Xlint:none -encoding UTF-8 --release 11 -d "$out/classes" -cp "$(cat "$out/classpath")" "${sources[@]}" 2>&1 |
    grep -v '^Note: ' >&2 || true
  touch "$out/built"
}

# Names of the classes that hold tests, one a line.
classes() {
  if [ "$version" = 5.3.3 ]; then
    (cd "$out/classes" && find . -name '*IT.class')
  else
    jar tf "$(tr : '\n' <"$out/classpath" | grep -- '-tests.jar')" | grep 'IT\.class$'
  fi | sed 's|.*org/apache/rocketmq/test/||; s|/|.|g; s|\.class$||' | sort
}

masters() { "$root/bin/mqadmin" clusterList -n "$nameserver" | awk '$3 == "0" { print $2 "=" $4 }'; }

# more NUMBER: starts one broker more, a group by itself.
more() {
  local home="$out/brokers/$1"
  mkdir -p "$home"
  printf '%s\n' brokerClusterName=RaftCluster "brokerName=Suite$1" brokerIP1=127.0.0.1 listenPort=0 "namesrvAddr=$nameserver" \
    "storePathRootDir=$home/store" mappedFileSizeCommitLog=67108864 enablePropertyFilter=true >"$home/broker.conf"
  LEDGERMQ_LOG_DIR="$home/logs" "$root/bin/mqbroker" -c "$home/broker.conf" >"$home/out" 2>&1 &
  started+=($!)
}

build
if [ -z "$nameserver" ]; then exit; fi
started=()
trap 'kill "${started[@]}" 2>/dev/null || true' EXIT
rm -rf "$logs" "${out:?}/brokers" "${out:?}/home" && mkdir -p "$logs"
for number in $(seq "$(masters | wc -l)" $((brokers - 1))); do more "$number"; done
until [ "$(masters | wc -l)" -ge "$brokers" ]; do sleep 0.5; done
if [ "$version" = 5.3.3 ]; then
  "$root/bin/mqadmin" updateBrokerConfig -n "$nameserver" -c RaftCluster -k recallMessageEnable -v true >"$logs/recallMessageEnable"
fi

leftout="$(grep -v '^#' "$here/$version/left-out")"
if [ ${#wanted[@]} = 0 ]; then mapfile -t wanted < <(classes | grep -vxF "$leftout"); fi
export addresses leftout nameserver logs out
addresses="$(masters | head -n "$brokers" | paste -sd,)"

# one CLASS: runs its tests in a process of their own.
one() {
  java -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 "-Duser.home=$out/home" "-Drocketmq.client.logRoot=$out/home/logs" \
    -Drocketmq.client.logLevel=WARN "-Drocketmq.client.localOffsetStoreDir=$out/home/offsets" "-Dsuite.nameServer=$nameserver" \
    -Dsuite.cluster=RaftCluster "-Dsuite.brokers=$addresses" "-Dsuite.leftOut=$(echo "$leftout" | paste -sd,)" \
    -cp "$out/classes:$(cat "$out/classpath")" ledgermq.suite.Suite "$1" >"$logs/$1" 2>&1 || true
  grep -a '^TAP ' "$logs/$1" | cut -c5- || echo "not ok - $1 # ended without a test: see $logs/$1"
}
export -f one

# The tests of delays allow 500 ms in 4.9.7, so they must not compete with starting JVMs.
all() {
  printf '%s\n' "${wanted[@]}" | sed '/^delay\./d' | xargs -P "$processes" -I{} bash -c 'one {}'
  printf '%s\n' "${wanted[@]}" | sed -n '/^delay\./p' | xargs -I{} bash -c 'one {}'
}

echo "TAP version 13"
all | tee "$logs/results" |
  awk '{ sub(/ - /, " " NR " - "); print; fflush() } END { print "1.." NR }'
echo "# $version: $(grep -c . "$logs/results") tests, $(grep -c '^not ok' "$logs/results" || true) failed; outputs in $logs"
! grep -q '^not ok' "$logs/results"
