#!/usr/bin/env bash
# build.sh PROGRAM FOLDER: builds flink, spark or rust into FOLDER, unless that is up to date.
# Maven Central has neither connector, so they are compiled from their sources. FLINK_SOURCE and
# SPARK_SOURCE name other clones of their repositories.
set -euo pipefail
here="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)/$1"
out="$2"
jdk="${JAVA8_HOME:-}/bin"

# sources REPOSITORY COMMIT FOLDER: unpacks that folder into $out/source, and resolves the libraries.
sources() {
  if [ ! -d "$out/source" ]; then
    local repository="$1"
    if [ ! -d "$repository" ]; then
      git clone -q --bare --filter=blob:none "$repository" "$out/git"
      repository="$out/git"
    fi
    mkdir "$out/source"
    git -C "$repository" archive "$2:$3" | tar -x -C "$out/source"
  fi
  if [ ! "$out/libraries" -nt "$here/pom.xml" ]; then
    mvn -q -B -f "$here/pom.xml" dependency:build-classpath "-Dmdep.outputFile=$out/libraries"
    touch "$out/libraries"
  fi
  mkdir -p "$out/classes"
  classpath="$out/classes:$(cat "$out/libraries")"
}

mkdir -p "$out"
if [ -e "$out/built" ] && [ -z "$(find "$here" -newer "$out/built" -type f -print -quit)" ]; then exit; fi
case "$1" in
  flink)
    sources "${FLINK_SOURCE:-https://github.com/apache/rocketmq-flink}" 5e13440 src/main
    "$jdk/javac" -nowarn -proc:none -d "$out/classes" -cp "$classpath" -sourcepath "$out/source/java" "$here"/*.java
    ;;
  spark)
    sources "${SPARK_SOURCE:-https://github.com/apache/rocketmq-externals}" f59289a0 rocketmq-spark/src/main
    if [ ! -d "$out/classes/org" ]; then
      "$jdk/java" -XX:TieredStopAtLevel=1 -cp "$classpath" scala.tools.nsc.Main -usejavacp -nowarn \
        -d "$out/classes" "$out"/source/scala/org/apache/spark/sql/rocketmq/*.scala
    fi
    "$jdk/javac" -nowarn -proc:none -d "$out/classes" -cp "$classpath" "$here"/*.java
    ;;
  rust)
    cp -r "$here/." "$out"
    cargo build -q --manifest-path "$out/Cargo.toml" --target-dir "$out/target"
    ;;
esac
touch "$out/built"
