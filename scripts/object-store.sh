#!/bin/sh
# Runs a real S3-compatible store on this machine, to try and test tiered storage (docs/operating/tiered-storage.md).
#   object-store.sh install NAME ...                prints the folders of these programs, for PATH
#   object-store.sh NAME KEYS PORT                  runs it; its data lie beside the file KEYS
# NAME is seaweedfs, minio, garage or rclone. Each has the bucket "history".
# KEYS is in SeaweedFS's format. A program that is not on the PATH is installed from conda-forge.
set -eu
# shellcheck source=bin/help.sh
. "$(dirname "$0")/../bin/help.sh" && help_or_version "$@"
cache="${XDG_CACHE_HOME:-$HOME/.cache}/ledgermq/tools"

# find_program PACKAGE: prints the path of its program.
find_program() {
  program="$1"
  if [ "$1" = seaweedfs ]; then program=weed; fi
  package="$1"
  if [ "$1" = minio ]; then package=minio-server; fi
  if command -v "$program"; then return; fi
  if [ ! -x "$cache/$package/bin/$program" ]; then
    conda="$(command -v micromamba || command -v mamba || command -v conda)" || {
      echo "There is no $program on the PATH: install $1, or micromamba, which fetches it." >&2
      exit 1
    }
    echo "Installing $1 from conda-forge into $cache …" >&2
    "$conda" create -q -y -p "$cache/$package" --override-channels -c conda-forge "$package" >&2
  fi
  echo "$cache/$package/bin/$program"
}

case "${1:-}" in
  install)
    shift
    for name in "$@"; do
      path="$(find_program "$name")"
      dirname "$path"
    done
    exit 0
    ;;
  seaweedfs | minio | garage | rclone) [ $# = 3 ] || exit 2 ;;
  *)
    (help_or_version --help) >&2
    exit 2
    ;;
esac

path="$(find_program "$1")"
keys="$2"
port="$3"
data="$(dirname "$keys")/objects"
mkdir -p "$data"
pair="$(sed -E 's/.*"accessKey": *"([^"]*)", *"secretKey": *"([^"]*)".*/\1,\2/' "$keys")"
if [ "$1" = rclone ]; then
  mkdir -p "$data/history"
  exec "$path" serve s3 "$data" --addr "127.0.0.1:$port" --auth-key "$pair" --etag-hash '' --config ''
fi
if [ "$1" = minio ]; then
  mkdir -p "$data/history"
  export MINIO_ROOT_USER="${pair%,*}" MINIO_ROOT_PASSWORD="${pair#*,}" MINIO_BROWSER=off MINIO_UPDATE=off
  exec "$path" server "$data" --address "127.0.0.1:$port" --certs-dir "$data.certs"
fi
if [ "$1" = garage ]; then
  # Garage also uses the next port. Its key ids are GK plus 24 hex digits; its secrets are 64 hex digits.
  export GARAGE_CONFIG_FILE="$data/garage.toml"
  cat >"$GARAGE_CONFIG_FILE" <<END
metadata_dir = "$data/meta"
data_dir = "$data/data"
db_engine = "sqlite"
replication_factor = 1
rpc_bind_addr = "127.0.0.1:$((port + 1))"
rpc_public_addr = "127.0.0.1:$((port + 1))"
rpc_secret = "${pair#*,}"
[s3_api]
s3_region = "us-east-1"
api_bind_addr = "127.0.0.1:$port"
END
  (
    until "$path" status >/dev/null 2>&1; do
      kill -0 $$ || exit
      sleep 0.2
    done
    if "$path" bucket info history >/dev/null 2>&1; then exit; fi
    "$path" layout assign -z here -c 10G "$("$path" node id -q | cut -c1-16)"
    "$path" layout apply --version 1
    "$path" key import --yes "${pair%,*}" "${pair#*,}" >/dev/null
    "$path" bucket create history
    "$path" bucket allow --read --write history --key "${pair%,*}"
  ) &
  exec "$path" server
fi
# SeaweedFS uses seven more ports. By default, gRPC would use each port plus 10000, which the OS may
# have assigned to an outgoing connection. The first write creates a bucket.
cd "$data"
# Version 4.18 also serves Iceberg on port 8181, and exits if another instance uses that port.
if "$path" server -h 2>&1 | grep -q s3.port.iceberg; then set -- -s3.port.iceberg=0; else set --; fi
exec "$path" server "$@" -dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 -s3 -s3.config="$keys" -s3.port="$port" \
  -master.port=$((port + 1)) -volume.port=$((port + 2)) -filer.port=$((port + 3)) \
  -s3.port.grpc=$((port + 4)) -master.port.grpc=$((port + 5)) \
  -volume.port.grpc=$((port + 6)) -filer.port.grpc=$((port + 7)) \
  -master.volumeSizeLimitMB=1024 -volume.max=100 -master.telemetry=false
