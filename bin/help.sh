# Sourced by the launchers and scripts, before they change their directory or anything else.
# shellcheck shell=sh

# help_or_version ARGUMENT ...: exits if one is -h, --help or --version. The help is the comment at the script's top.
help_or_version() {
  for argument in "$@"; do
    case "$argument" in
      -h | --help) exec sed -n -e 1d -e '/^#/!q' -e 's/^# \{0,1\}//p' "$0" ;;
      --version)
        folder="$(readlink -f "$0")"
        while [ -n "$folder" ] && [ ! -f "$folder/package.json" ]; do folder="${folder%/*}"; done
        exec sed -n 's/^  "version": "\(.*\)",*$/LedgerMQ \1/p' "$folder/package.json"
        ;;
    esac
  done
}
