#!/bin/sh
# chaos.sh REPORT MINUTES "SEED FAULT,FAULT,... [OPTION]" ...: runs the built chaos test once per quoted argument, injecting each
# fault once, for at most MINUTES, and writes one TAP report. Installs nats-server if it can (as root on Debian). Exits with status 2,
# and prints the reason, if it cannot run on this machine.
set -eu
cd "$(dirname "$0")/../.."

report="$1"
minutes="$2"
shift 2

if ! command -v "${NATS_SERVER:-nats-server}" >/dev/null 2>&1 && [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null 2>&1; then
  echo "Installing nats-server …" >&2
  { apt-get -qq update && DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends nats-server iproute2; } >/dev/null 2>&1 || true
fi
status=0
: >"$report"
one="$(mktemp -d)"
trap 'rm -rf "$one"' EXIT
for run in "$@"; do
  seed="${run%% *}"
  code=0
  # shellcheck disable=SC2086 # the faults, and perhaps an option
  node build/test/programs/chaos/main.js --minutes "$minutes" --seed "$seed" --once --only ${run#* } --directory "$one/run" --tap "$one/tap" || code=$?
  if [ "$code" = 2 ]; then exit 2; fi
  if [ -e "$one/tap" ]; then cat "$one/tap" >>"$report"; fi
  if [ "$code" != 0 ]; then
    status=1
    grep -q '^not ok' "$one/tap" 2>/dev/null || echo "not ok - chaos with seed $seed ended early" >>"$report"
  fi
  rm -f "$one/tap"
done
exit "$status"
