#!/bin/sh
# Installs the runtime dependencies and compiles the sources. Each step runs only if its inputs changed.
# "--all" also installs the test tools and compiles the tests. "--quick" does the same, but after
# the first run it only transpiles changed files, without type checks or declaration files.
# "--code" and then "--types" are the two halves of a first "--all". Tests can run during the second.
set -eu
cd "$(dirname "$0")/.."

say() { echo "$@" >&2; }

# shellcheck source=bin/need-node.sh
. bin/need-node.sh
# An installed package is already compiled and includes its dependencies.
if [ ! -d src ]; then exit 0; fi
# A test runs scripts/fast-try.sh, which must not build while "--types" does.
if [ "${LEDGERMQ_BUILT:-}" = "$(pwd -P)" ] && [ "${1:-}" != --types ]; then exit 0; fi
if ! command -v npm >/dev/null 2>&1; then
  say "npm is needed, and is not on the PATH; it comes with Node.js, see https://nodejs.org/."
  exit 1
fi
if [ ! -w . ]; then
  say "No permission to write to $PWD, where the dependencies and the build go."
  exit 1
fi

installed=node_modules/.package-lock.json
# lacks PROGRAM: succeeds if node_modules lacks this program or does not match package-lock.json.
lacks() {
  if [ ! -e "$installed" ] || [ ! -e "node_modules/.bin/$1" ]; then return 0; fi
  # A checkout updates the file's timestamp even if no version changed, and npm takes seconds to notice.
  [ package-lock.json -nt "$installed" ] && ! node -e '
    const [wanted, had] = process.argv.slice(1).map(file => require(`./${file}`).packages)
    const isThere = ([path, { version, optional }]) =>
      path === "" || (path in had ? had[path].version === version : optional)
    process.exit(Object.entries(wanted).every(isThere) ? 0 : 1)' package-lock.json "$installed"
}
# install OPTION ...: syncs node_modules with package-lock.json. Unlike "npm ci", it keeps packages that are up to date.
install() {
  # Without this file, the run after an interrupted installation inspects the packages themselves.
  rm -f "$installed"
  set -- --no-save --no-audit --no-fund --loglevel=error "$@"
  # The lock file pins all versions, so cached metadata will do, unless it predates one of them.
  npm install --prefer-offline "$@" >/dev/null 2>&1 || npm install "$@" >&2
  touch "$installed"
}
if case "${1:-}" in --all | --quick | --code | --types) true ;; *) false ;; esac; then
  if lacks esbuild || lacks tap; then
    say "Installing dependencies and test tools …"
    install
  fi
  project=tsconfig.json
  output=build/test
  stamp=build/.stamp-all
  sources="src test bench examples packages scripts tsconfig.json package-lock.json"
else
  if lacks esbuild; then
    say "Installing dependencies …"
    # Keep the test tools if they are installed. Otherwise install only the compilers, at the versions in package.json.
    if [ -e node_modules/.bin/tap ]; then install; else
      # shellcheck disable=SC2046 # a list of names
      install --omit=dev --save-prod $(sed -nE 's/^ *"(typescript|esbuild|@types\/[a-z-]*)": "(.*)",*$/\1@\2/p' package.json)
    fi
  fi
  project=tsconfig.build.json
  output=build/src
  stamp=build/.stamp
  sources="src packages scripts tsconfig.json tsconfig.build.json tsconfig.plugins.json package-lock.json"
fi

# Each stamp records when its step began, so a file that changed during the step is newer.
translated=build/.stamp-translated
bundled=build/.stamp-bundled
# changed STAMP PATH ...: whether the stamp is missing or a file is newer.
changed() {
  since="$1"
  shift
  [ ! -e "$since" ] || [ -n "$(find "$@" -newer "$since" -print -quit)" ]
}
# Transpiles each changed file on its own, because loading the whole project takes seconds.
translate() {
  files="$(find src test bench examples packages \( -name node_modules -o -path src/dashboard/browser \) -prune -o -newer "$translated" \
    \( -name '*.ts' -o -name '*.js' \( -path 'src/*' -o -path 'examples/*' \) \) -print | sed 's|.*|"../&",|')"
  if [ -z "$files" ]; then return; fi
  cat >build/.tsconfig-changed.json <<EOF
{
  "extends": "../tsconfig.json",
  "compilerOptions": { "noCheck": true, "noResolve": true, "declaration": false, "types": [] },
  "include": [],
  "files": [$files]
}
EOF
  node_modules/.bin/tsc -p build/.tsconfig-changed.json >&2
}
# bundle [--code]
bundle() {
  # The bundles that applications import.
  node scripts/bundle/packages.js "$@" >&2 &
  # The programs in bin/ start twice as fast from a few bundles as from hundreds of modules.
  rm -rf build/launch.new
  node_modules/.bin/esbuild build/src/launch/*.js --outdir=build/launch.new --bundle --splitting \
    --packages=external --platform=node --format=esm --sourcemap --log-level=warning >&2
  # The console serves these files as they are.
  for folder in build/src/dashboard/browser build/launch.new/browser; do
    mkdir -p "$folder"
    cp src/dashboard/browser/*.js src/dashboard/browser/*.css "$folder"
  done
  rm -rf build/launch
  mv build/launch.new build/launch
  wait $!
}

# The compiler frees little, so GOGC lets it collect less often.
unchecked=build/.stamp-unchecked
if [ "${1:-}" = --code ]; then
  say "Building …"
  mkdir -p build
  rm -f "$stamp" build/.stamp "$translated" "$bundled" build/.tsbuildinfo
  touch "$unchecked"
  GOGC=400 node_modules/.bin/tsc --noCheck --noResolve --declaration false --types '' --lib es5 >&2
  bundle --code
  exit 0
elif [ "${1:-}" = --types ]; then
  node_modules/.bin/tsc -p src/dashboard/browser >&2
  # Each further checker would repeat much of the work, on a core that the tests need.
  GOGC=400 node_modules/.bin/tsc --checkers 1 --emitDeclarationOnly --incremental \
    --tsBuildInfoFile build/.tsbuildinfo >&2
  node scripts/bundle/packages.js --types >&2
  touch -r "$unchecked" "$stamp" "$bundled" build/.stamp
  exit 0
fi

# The stamps and the compiler's incremental state do not notice that the output was removed.
if [ ! -d build/src ] || [ ! -d "$output" ]; then rm -f "$stamp" "$translated" "$bundled" build/.tsbuildinfo; fi
# shellcheck disable=SC2086 # a list of names
if ! changed "$stamp" $sources; then exit 0; fi
began="$(mktemp)"
trap 'rm -f "$began"' EXIT
bundle_sources="src packages scripts tsconfig.json package.json package-lock.json"

# shellcheck disable=SC2086 # a list of names
if [ "${1:-}" = --quick ] && ! changed "$stamp" tsconfig.json; then
  if [ ! -e "$translated" ]; then touch -r "$stamp" "$translated"; fi
  translate
  touch -r "$began" "$translated"
  if changed "$bundled" $bundle_sources; then
    bundle
    touch -r "$began" "$bundled"
  fi
  exit 0
fi

say "Building …"
# The compiler would skip a file that was changed, transpiled, and then reverted.
if [ -e "$translated" ]; then translate; fi
if [ "$project" = tsconfig.build.json ]; then
  node_modules/.bin/tsc -p tsconfig.plugins.json >&2
else
  node_modules/.bin/tsc -p src/dashboard/browser >&2
fi &
node_modules/.bin/tsc -p "$project" --incremental --tsBuildInfoFile build/.tsbuildinfo >&2
wait $!
rm -f "$translated"
# shellcheck disable=SC2086 # a list of names
if changed "$stamp" $bundle_sources; then bundle; fi
touch -r "$began" "$stamp" "$bundled" build/.stamp
