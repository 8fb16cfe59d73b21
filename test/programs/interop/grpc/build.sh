#!/usr/bin/env bash
# build.sh LANGUAGE FOLDER: installs RocketMQ's gRPC client for a language, and builds its programs if a source has changed.
set -eu
from="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)/$1"
to="$2"
mkdir -p "$to"
if [ -e "$to/built" ] && [ -z "$(find "$from" -newer "$to/built" -type f -print -quit)" ]; then exit; fi
echo "Building the client for $1 …" >&2
case "$1" in
  java) mvn -q -B -f "$from/pom.xml" "-Dinterop.build=$to" process-classes ;;
  go)
    cp -r "$from/." "$to"
    (cd "$to" && go mod tidy && go build -o client . && go build -o applications ./faults)
    ;;
  nodejs) npm install --prefix "$to" --no-audit --no-fund --loglevel=error rocketmq-client-nodejs@1.0.8 ;;
  python)
    python3 -m venv "$to/venv"
    "$to/venv/bin/pip" install -q rocketmq-python-client==5.1.2
    ;;
  rust)
    cp -r "$from/Cargo.toml" "$from/src" "$to"
    cargo build -q --manifest-path "$to/Cargo.toml" --target-dir "$to/target"
    # It logs every message to the terminal.
    cat >"$to/client" <<END
#!/bin/sh
exec "$to/target/debug/interop" "\$@" 2>"$to/\$2.log"
END
    chmod +x "$to/client"
    ;;
esac >&2
touch "$to/built"
