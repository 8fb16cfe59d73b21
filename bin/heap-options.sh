# Sourced by runserver.sh: sets heap_options from the memory budget (docs/operating/memory.md).
# shellcheck shell=sh
memory_mib="${LEDGERMQ_MEMORY_MIB:-}"
# The server reports an invalid value.
case "$memory_mib" in *[!0-9]* | 0* | ? | ?? | ????????*) memory_mib= ;; esac

# Lowers memory_mib to the bytes in a cgroup's file. Without a limit, that has "max" or 19 digits.
apply_memory_limit() {
  { [ -r "$1" ] && read -r limit <"$1"; } || return 0
  case "$limit" in '' | *[!0-9]* | ????????????????*) return 0 ;; esac
  limit=$((limit / 1048576))
  if [ "$limit" -le "${memory_mib:-$limit}" ]; then memory_mib="$limit"; fi
}

if [ -r /proc/self/cgroup ]; then
  while IFS=: read -r _ controller cgroup; do
    # The limit of every ancestor applies, such as a slice's or a pod's. A container may have its
    # own cgroup at the root of the mount.
    folder="$cgroup/"
    while [ "$folder" != "${folder%/*}" ]; do
      folder="${folder%/*}"
      case ",$controller," in
        ,,) apply_memory_limit "/sys/fs/cgroup$folder/memory.max" ;;
        *,memory,*) apply_memory_limit "/sys/fs/cgroup/memory$folder/memory.limit_in_bytes" ;;
      esac
    done
  done </proc/self/cgroup
fi

# Two semi-spaces take at most a sixteenth of the memory. V8 rounds their size up to a power of two.
semi_space_mib=32
while [ "$semi_space_mib" -gt 1 ] && [ $((semi_space_mib * 32)) -gt "${memory_mib:-1024}" ]; do
  semi_space_mib=$((semi_space_mib / 2))
done
# A broker gets up to an eighth: with 16 MiB, it reads a backlog a sixth slower.
if [ "${name:-}" = mqbroker ] && [ "${memory_mib:-0}" -ge 512 ]; then semi_space_mib=32; fi
heap_options="--max-semi-space-size=$semi_space_mib"
case "${NODE_OPTIONS:-}" in
  *max?old?space?size*) ;;
  *) if [ -n "$memory_mib" ]; then heap_options="$heap_options --max-old-space-size=$((memory_mib * 3 / 4))"; fi ;;
esac
