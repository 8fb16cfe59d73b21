#!/bin/sh
# A stand-in for systemctl. It runs a unit's command with its user and variables, without its sandbox and restarts.
set -eu
units=/var/lib/units
wants=/etc/systemd/system/multi-user.target.wants
setting() { sed -n "s/^$1=//p" "/etc/systemd/system/$unit.service"; }
# Orphans stay zombies here: no init reaps them.
is_active() { [ -f "$units/$unit.pid" ] && pgrep -g "$(cat "$units/$unit.pid")" --runstates R,S,D >/dev/null; }
stop() {
  if is_active; then kill "$(cat "$units/$unit.pid")"; fi
  while is_active; do sleep 0.1; done
}
start() {
  if is_active; then return; fi
  cd /
  # shellcheck disable=SC2046 # lists of words
  setsid setpriv --reuid "$(setting User)" --regid "$(setting Group)" --clear-groups \
    env -i "PATH=$PATH" $(setting Environment) $(grep '^[A-Z]' "$(setting EnvironmentFile)") \
    $(setting ExecStart) >"$units/$unit.log" 2>&1 </dev/null &
  echo $! >"$units/$unit.pid"
  while ! is_active && kill -0 $! 2>/dev/null; do sleep 0.01; done
}
action="$1"
shift
now=
for unit in "$@"; do
  unit="${unit%.service}"
  case "$action:$unit" in
    *:--now) now=yes ;;
    *:--quiet) ;;
    enable:*)
      mkdir -p "$wants" && ln -sf "../$unit.service" "$wants"
      [ -z "$now" ] || start
      ;;
    disable:*)
      rm -f "$wants/$unit.service"
      [ -z "$now" ] || stop
      ;;
    is-active:*) is_active || exit 3 ;;
    start:*) start ;;
    restart:*) stop && start ;;
    *) echo "systemctl $action: not implemented" >&2 && exit 1 ;;
  esac
done
