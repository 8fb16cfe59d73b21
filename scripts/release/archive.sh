#!/bin/sh
# Builds the release archive of the servers: archive.sh [--node FOLDER] [TARGET]
# build/ledgermq-VERSION.tar.gz runs after unpacking, without a registry and without a compiler.
# With --node, the archive also contains Node.js, from the installation in that folder, and runs only on
# this platform. With TARGET, the files are written to that folder instead of an archive.
set -eu
# shellcheck source=bin/help.sh
. "$(dirname "$0")/../../bin/help.sh" && help_or_version "$@"
root="$(cd "$(dirname "$0")/../.." && pwd -P)"
node=
if [ "${1:-}" = --node ]; then
  node="${2:-}"
  # The Debian and Red Hat packages from nodesource.com use the second location.
  license="$node/LICENSE"
  [ -f "$license" ] || license="$node/share/doc/nodejs/LICENSE"
  if [ ! -x "$node/bin/node" ] || [ ! -f "$license" ]; then
    echo "--node needs the folder of a Node.js installation with bin/node and LICENSE, such as an unpacked archive of https://nodejs.org/dist/." >&2
    exit 1
  fi
  shift 2
fi
target="${1:-}"
version="$(sed -n 's/^  "version": "\(.*\)",*$/\1/p' "$root/package.json")"
name="ledgermq-$version"
[ -z "$node" ] || name="$name-$("$node/bin/node" -p 'process.platform + "-" + process.arch')"

work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
files="$work/$name"
if [ -d "$root/src" ]; then
  "$root/scripts/build.sh"
  # The files that npm publishes, and the packages that it would install.
  (cd "$root" && npm pack --ignore-scripts --loglevel=error --pack-destination "$work" >/dev/null)
  tar -xzf "$work"/*.tgz -C "$work"
  mv "$work/package" "$files"
  # Nested packages are skipped, because their parents' folders contain them.
  (cd "$root" && npm ls --omit=dev --all --parseable) |
    sed -n "s,^$root/\(node_modules/.*\),\1,p" | grep -v '/node_modules/' >"$work/packages"
  tar -cf "$work/packages.tar" -C "$root" -T "$work/packages"
  tar -xf "$work/packages.tar" -C "$files"
  node "$root/scripts/release/dependencies.js" "$files"
else
  # This is an unpacked archive.
  mkdir "$files"
  cp -R "$root/." "$files"
fi
if [ -n "$node" ]; then
  mkdir -p "$files/node/bin"
  cp "$node/bin/node" "$files/node/bin/"
  cp "$license" "$files/node/"
fi

if [ -n "$target" ]; then
  mkdir -p "$target"
  cp -R "$files/." "$target"
else
  mkdir -p "$root/build"
  set -- --owner=0 --group=0
  # With GNU tar, the same commit always gives the same bytes.
  if tar --version | grep -q GNU; then
    time="${SOURCE_DATE_EPOCH:-$(git -C "$root" log -1 --format=%ct 2>/dev/null || date +%s)}"
    set -- "$@" --numeric-owner --format=gnu --sort=name --mtime="@$time" --mode=u=rwX,go=rX --hard-dereference
  fi
  tar -cf "$work/archive.tar" "$@" -C "$work" "$name"
  gzip -n <"$work/archive.tar" >"$root/build/$name.tar.gz"
  echo "$root/build/$name.tar.gz"
fi
