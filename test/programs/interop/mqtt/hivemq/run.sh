#!/usr/bin/env bash
# run.sh PORT [CASE ...]: runs Hive.java with HiveMQ's client against the gateway at PORT of this machine, and prints TAP.
# RESTART_GATEWAY is a command for the case "restart". MAKE_KEYED, followed by a name, makes the topic for the case "keys".
# Built into INTEROP_CACHE (or "ledgermq-interop" in the XDG cache folder), again when a source has changed.
set -eu
here="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
out="${INTEROP_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/ledgermq-interop}/hivemq"
if [ ! -e "$out/built" ] || [ -n "$(find "$here" -newer "$out/built" -type f -print -quit)" ]; then
  echo "Building the scenarios of HiveMQ's client …" >&2
  mkdir -p "$out/classes"
  mvn -q -B -f "$here/pom.xml" dependency:build-classpath "-Dmdep.outputFile=$out/classpath" >&2
  javac -encoding UTF-8 -d "$out/classes" -cp "$(cat "$out/classpath")" "$here"/*.java
  touch "$out/built"
fi
exec java -cp "$out/classes:$(cat "$out/classpath")" Hive "$@"
