#!/usr/bin/env bash
# run.sh PORT NAME_SERVER [CASE ...]: runs Jms.java with Apache Qpid JMS against the gateway at PORT of this machine, once with
# jakarta.jms and once with javax.jms, and prints TAP. KILL_LEADER and KILL_GATEWAY are commands for the case "failover".
# RESTART_GATEWAY is one for the case "restart". MAKE_KEYED, followed by a name, makes the topic for the case "keys".
# Built into INTEROP_CACHE (or "ledgermq-interop" in the XDG cache folder), again when a source has changed.
set -eu
here="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
cache="${INTEROP_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/ledgermq-interop}"
status=0
for version in 2.8.0 1.13.0; do
  out="$cache/jms-$version"
  if [ ! -e "$out/built" ] || [ -n "$(find "$here" -newer "$out/built" -type f -print -quit)" ]; then
    echo "Building the JMS scenarios for Qpid JMS $version …" >&2
    mkdir -p "$out/classes"
    package="$([ "$version" = 2.8.0 ] && echo jakarta || echo javax)"
    sed "s/import jakarta\.jms/import $package.jms/" "$here/Jms.java" >"$out/Jms.java"
    mvn -q -B -f "$here/pom.xml" "-Dqpid.version=$version" dependency:build-classpath "-Dmdep.outputFile=$out/classpath" >&2
    javac -encoding UTF-8 -d "$out/classes" -cp "$(cat "$out/classpath")" "$out/Jms.java"
    touch "$out/built"
  fi
  echo "# Qpid JMS $version"
  java -cp "$out/classes:$(cat "$out/classpath")" -Drocketmq.client.logLevel=ERROR Jms \
    "amqp://127.0.0.1:$1" "$2" "${@:3}" || status=1
done
exit "$status"
