#!/bin/sh
# Runs scripts/test.sh under conditions that expose timing-dependent tests, and prints a line for each run:
#
#   scripts/test/conditions.sh [CONDITION[=RUNS] ...] [--all | -- TEST_FILE ...]
#
# Without a condition: quiet=8 one-core=4 busy=4 slow-sync=4.
# jitter and stalls run only if named. --all is passed to scripts/test.sh. With files, only those run.
# The output of failed runs is kept in build/conditions. Linux only; slow-sync and jitter need a C compiler.
set -eu
# shellcheck source=bin/help.sh
. "$(dirname "$0")/../../bin/help.sh" && help_or_version "$@"
cd "$(dirname "$0")/../.."

plan=""
while [ $# -gt 0 ] && [ "$1" != -- ] && [ "$1" != --all ]; do
  if ! echo "$1" | grep -Eqx '(quiet|one-core|busy|slow-sync|jitter|stalls)(=[0-9]+)?'; then
    echo "Unknown condition $1: use quiet, one-core, busy, slow-sync, jitter or stalls, such as busy=4." >&2
    exit 2
  fi
  plan="$plan $1"
  shift
done
if [ "${1:-}" = --all ]; then
  set -- scripts/test.sh "$@"
elif [ $# -gt 1 ]; then
  shift
  set -- scripts/test-one.sh "$@"
else
  set -- scripts/test.sh
fi
plan="${plan:-quiet=8 one-core=4 busy=4 slow-sync=4}"

scripts/build.sh --all
mkdir -p build/conditions
busy=""
work="$(mktemp -d)"
# shellcheck disable=SC2086 # a list of process ids
stop_busy() { if [ -n "$busy" ]; then kill $busy 2>/dev/null || true; fi; busy=""; }
trap 'stop_busy; rm -rf "$work"' EXIT
trap 'exit 130' INT TERM HUP
case "$plan" in *slow-sync* | *jitter*)
  # Some tests start programs as another user.
  chmod 755 "$work"
  for name in slowSync jitter; do "${CC:-cc}" -shared -fPIC -O2 -o "$work/$name.so" "test/helpers/$name.c" -ldl; done
  ;;
esac

# Suspends one of this run's test processes for 0.2 to 1.5 s, unless a test has suspended it.
stall_one() {
  pid="$(pgrep -r R,S -f '^[^ ]*node .*build/test/' | shuf -n 1)"
  grep -sqxz "STALLED_BY=$$" "/proc/$pid/environ" || return 0
  trap '' INT TERM HUP
  kill -STOP "$pid" 2>/dev/null || return 0
  sleep "$(shuf -n 1 -i 200-1500)e-3"
  kill -CONT "$pid" 2>/dev/null || true
}

# under CONDITION COMMAND ...
under() {
  kind="$1"
  shift
  case "$kind" in
    one-core) taskset -c "$(taskset -cp $$ | sed -E 's/.*: ([0-9]+).*/\1/')" "$@" ;;
    slow-sync) LD_PRELOAD="$work/slowSync.so${LD_PRELOAD:+ $LD_PRELOAD}" "$@" ;;
    jitter) LD_PRELOAD="$work/jitter.so${LD_PRELOAD:+ $LD_PRELOAD}" "$@" ;;
    stalls)
      (while kill -0 $$ 2>/dev/null; do stall_one & sleep 0.5; done) &
      busy="$!"
      STALLED_BY=$$ "$@"
      ;;
    busy)
      for _ in 1 2 3 4; do
        # Each loop exits by itself if this script is killed.
        (while kill -0 $$ 2>/dev/null; do :; done) &
        busy="$busy $!"
      done
      "$@"
      ;;
    *) "$@" ;;
  esac
}

status=0
for item in $plan; do
  condition="${item%=*}"
  case "$item" in *=*) runs="${item#*=}" ;; *) runs=1 ;; esac
  for run in $(seq "$runs"); do
    commit="$(git describe --always --dirty --exclude='*' 2>/dev/null || echo unknown)"
    began="$(date +%s)"
    log="build/conditions/$condition-$began.log"
    if under "$condition" "$@" >"$log" 2>&1; then verdict=green; else verdict="RED, see $log" status=1; fi
    stop_busy
    counts="$(grep -E '^[0-9]+ passed, [0-9]+ failed$' "$log" | tail -n 1)"
    printf '%-9s %2d  %s  %4d s  %s  %s\n' "$condition" "$run" "$commit" $(($(date +%s) - began)) \
      "${counts:-no counts}" "$verdict"
    if [ "$verdict" = green ]; then rm "$log"; fi
  done
done
exit "$status"
