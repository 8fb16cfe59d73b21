#!/bin/sh
# Usage: scripts/fast-try.sh [start|stop|status|open|close|clean|help]
# Builds LedgerMQ, and runs a name server and three brokers on this machine, for trying things out.
# "help" builds it too, and then lists all commands and options.
set -eu
here="$(cd "$(dirname "$0")" && pwd)"
case " $* " in
  *' -h '* | *' --help '*) if [ -d "$here/../build/launch" ]; then exec "$here/../bin/runserver.sh" fastTry help; fi ;;
esac
# shellcheck source=bin/help.sh
. "$here/../bin/help.sh" && help_or_version "$@"
"$here/build.sh"
if [ "$*" = "start s3" ]; then "$here/object-store.sh" install seaweedfs >/dev/null; fi
exec "$here/../bin/runserver.sh" fastTry "$@"
