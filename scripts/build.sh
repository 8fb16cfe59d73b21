#!/bin/sh
# Installs the runtime dependencies and compiles the sources. Each step runs only if its inputs changed.
# Each option also installs the test tools, and includes the one before it:
#   --modules  transpiles the changed sources, tests and benchmarks
#   --quick    bundles the programs and the packages
#   --all      checks the types, and writes the declaration files
set -eu
# shellcheck source=bin/help.sh
. "$(dirname "$0")/../bin/help.sh" && help_or_version "$@"
cd "$(dirname "$0")/.."

say() { echo "$@" >&2; }

# shellcheck source=bin/need-node.sh
. bin/need-node.sh
# An installed package is already compiled and includes its dependencies.
if [ ! -d src ]; then
  if [ -d build/launch ]; then exit 0; fi
  say "This package has neither programs nor sources: its \"prepare\" script did not run when it was installed from git."
  say "Install it again with npm, without --ignore-scripts. Or run \"npm pack\" in a clone, and install that file."
  exit 1
fi
# Tests run scripts that build, which must not replace the files that other tests use.
if [ "${LEDGERMQ_BUILT:-}" = "$(pwd -P)" ]; then exit 0; fi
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
  [ -n "$(find package-lock.json -newer "$installed")" ] && ! node -e '
    const [wanted, had] = process.argv.slice(1).map(file => require("./" + file).packages)
    const isThere = ([path, { version, optional }]) =>
      path === "" || (path in had ? had[path].version === version : optional)
    process.exit(Object.entries(wanted).every(isThere) ? 0 : 1)' package-lock.json "$installed"
}
# install OPTION ...: syncs node_modules with package-lock.json. Unlike "npm ci", it keeps packages that are up to date.
install() {
  # Without this file, the run after an interrupted installation inspects the packages themselves.
  rm -f "$installed"
  # As the "prepare" script of a global installation, this one inherits the option --global.
  set -- --global=false --no-save --no-audit --no-fund --loglevel=error "$@"
  (
    # npm ends with the "prepare" script, which is this one, and would install again.
    LEDGERMQ_BUILT="$(pwd -P)"
    export LEDGERMQ_BUILT
    # The lock file pins all versions, so cached metadata will do, unless it predates one of them.
    npm install --prefer-offline "$@" >/dev/null 2>&1 || npm install "$@" >&2
  )
  touch "$installed"
}
mode="${1:-}"
case "$mode" in
  --modules | --quick | --all)
    if lacks esbuild || lacks tap; then
      say "Installing dependencies and test tools …"
      install
    fi
    ;;
  '')
    if lacks esbuild; then
      say "Installing dependencies …"
      # Keep the test tools if they are installed. Otherwise install only the compilers, at the versions in package.json.
      if [ -e node_modules/.bin/tap ]; then install; else
        # shellcheck disable=SC2046 # a list of names
        install --omit=dev --save-prod $(sed -nE 's/^ *"(typescript|esbuild|@types\/[a-z-]*)": "(.*)",*$/\1@\2/p' package.json)
      fi
    fi
    ;;
  *)
    say "Unknown option $mode: use --modules, --quick, --all or none."
    exit 2
    ;;
esac

# Each stamp records when its step began, so a file that changed during the step is newer.
built=build/.stamp
translated=build/.stamp-translated
bundled=build/.stamp-bundled
checked=build/.stamp-all
# changed STAMP [PATH ...]: whether the stamp is missing, or one of these paths or an input of the bundles is newer.
changed() {
  since="$1"
  shift
  [ ! -e "$since" ] ||
    [ -n "$(find "$@" src packages scripts/build.sh scripts/bundle tsconfig*.json package*.json -newer "$since" -print -quit)" ]
}
# The sources of the last transpilation. Timestamps reveal neither a deleted file nor those of a moved folder.
listed=build/.sources
# sources [TEST ...]: prints the sources that pass these tests of find.
sources() {
  find src test bench examples packages \( -name node_modules -o -path src/dashboard/browser \) -prune -o \
    \( -name '*.ts' -o -name '*.js' \( -path 'src/*' -o -path 'examples/*' \) \) "$@" -print | LC_ALL=C sort
}
# compare OPTION: runs comm on the last and the current list of sources.
compare() { LC_ALL=C comm "$1" "$listed" "$listed.new"; }
# Removes the output of the sources that are gone.
prune() {
  compare -23 | while read -r file; do
    output="build/${file%.*}"
    rm -f "$output.js" "$output.js.map" "$output.d.ts" build/.tsbuildinfo*
  done
  # They count as added if they return, even if this build fails.
  compare -12 >"$listed.kept"
  mv "$listed.kept" "$listed"
}
# Transpiles each changed file on its own, because loading the whole project takes seconds.
translate() {
  if [ ! -e "$translated" ] || [ -n "$(find tsconfig.json package-lock.json -newer "$translated")" ]; then
    say "Building …"
    project=tsconfig.json
  else
    # Unlike -newer, -cnewer also finds a file that was moved.
    files="$({ sources -cnewer "$translated" && compare -13; } | LC_ALL=C sort -u | sed 's|.*|"../&",|')"
    if [ -z "$files" ]; then return; fi
    project=build/.tsconfig-changed.json
    echo "{ \"extends\": \"../tsconfig.json\", \"include\": [], \"files\": [$files] }" >"$project"
  fi
  # With this state, the build without options would skip a file that was changed, transpiled, and then reverted.
  rm -f build/.tsbuildinfo
  # The compiler frees little, so GOGC lets it collect less often.
  GOGC=400 node_modules/.bin/tsc -p "$project" --noCheck --noResolve --declaration false --types '' --lib es5 >&2
}
# copy_browser FOLDER: copies the files that the console serves as they are.
copy_browser() {
  mkdir -p "$1/browser"
  cp src/dashboard/browser/*.js src/dashboard/browser/*.css "$1/browser"
}
bundle() {
  # The new folders have no declaration files.
  rm -f "$built" "$checked"
  # The bundles that applications import.
  node scripts/bundle/packages.js --code >&2 &
  # The programs in bin/ start twice as fast from a few bundles as from hundreds of modules.
  rm -rf build/launch.new
  node_modules/.bin/esbuild build/src/launch/*.js --outdir=build/launch.new --bundle --splitting \
    --packages=external --platform=node --format=esm --sourcemap --log-level=warning >&2
  copy_browser build/launch.new
  rm -rf build/launch
  mv build/launch.new build/launch
  wait $!
  touch -r "$began" "$bundled"
}

# The stamps and the compiler's incremental state do not notice that the output was removed.
if [ ! -d build/src ] || { [ -n "$mode" ] && [ ! -d build/test ]; }; then rm -f build/.stamp* build/.tsbuildinfo*; fi
began="$(mktemp)"
trap 'rm -f "$began"' EXIT

if [ -z "$mode" ]; then
  if ! changed "$built"; then exit 0; fi
  say "Building …"
  # That state describes declaration files which this build overwrites.
  rm -f build/.tsbuildinfo-all
  node_modules/.bin/tsc -p tsconfig.plugins.json >&2 &
  node_modules/.bin/tsc -p tsconfig.build.json --incremental --tsBuildInfoFile build/.tsbuildinfo >&2
  wait $!
  copy_browser build/src/dashboard
  bundle
  node scripts/bundle/packages.js --types >&2
  touch -r "$began" "$built"
  exit 0
fi

if changed "$translated" test bench examples; then
  mkdir -p build
  touch "$listed"
  sources >"$listed.new"
  prune
  translate
  mv "$listed.new" "$listed"
  copy_browser build/src/dashboard
  touch -r "$began" "$translated"
fi
if [ "$mode" != --modules ] && changed "$bundled"; then bundle; fi
if [ "$mode" = --all ] && changed "$checked" test bench examples; then
  say "Checking types …"
  node_modules/.bin/tsc -p src/dashboard/browser >&2
  # Each further checker repeats much of the work.
  GOGC=400 node_modules/.bin/tsc --checkers 2 --emitDeclarationOnly --incremental --tsBuildInfoFile build/.tsbuildinfo-all >&2
  node scripts/bundle/packages.js --types >&2
  touch -r "$began" "$built" "$checked"
fi
