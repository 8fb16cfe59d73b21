#!/bin/sh
# Runs a name server and three brokers on this machine, for trying things out. See: fast-try.sh help
set -eu
here="$(cd "$(dirname "$0")" && pwd)"
"$here/build.sh"
if [ "$*" = "start s3" ]; then "$here/object-store.sh" install seaweedfs >/dev/null; fi
exec "$here/../bin/runserver.sh" fastTry "$@"
