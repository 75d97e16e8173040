# Settings and functions of the scripts in this folder.
# shellcheck shell=bash
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit
# shellcheck source=.ci/cache.sh
source .ci/cache.sh

# Tests and scripts start cargo in other folders.
[ -z "${CARGO_TARGET_DIR:-}" ] || CARGO_TARGET_DIR=$(realpath -m "$CARGO_TARGET_DIR")
tools=${TOOLS:-$cache/tools}
export PATH=$PATH:$tools/usr/bin:$tools/usr/sbin:$tools/conda/bin

# The variable replaces the flags of .cargo/config.toml, without which a seed does not repeat a simulation.
if [[ -v RUSTFLAGS && $RUSTFLAGS != *tokio_unstable* ]]; then RUSTFLAGS+=" --cfg tokio_unstable"; fi

scratch=$(mktemp -d)
declare -A started=()
clean_up() {
  local group
  for group in "${started[@]}"; do kill -- "-$group" 2>/dev/null || true; done
  rm -rf "$scratch"
}
trap clean_up EXIT

step() { printf '\n== %s (%ss)\n' "$*" "$SECONDS"; }

fail() {
  echo "error: $*" >&2
  exit 1
}

# Prints the first of the given programs that is not installed.
missing() {
  local program
  for program; do
    command -v "$program" >/dev/null || { echo "$program" && return; }
  done
}

# Starts the command $2... as the background job $1. It has its own process group, which ends with this script.
start() {
  set -m
  "${@:2}" </dev/null >"$scratch/$1.log" 2>&1 &
  started[$1]=$!
  set +m
}

# Waits for the job $1, prints its output, and fails if the job has failed.
finish() {
  local status=0
  wait "${started[$1]}" || status=$?
  unset "started[$1]"
  cat "$scratch/$1.log"
  ((status == 0)) || fail "the job '$1' has failed: its log is above"
}

# Fails if one of the given programs is missing.
require() {
  local program
  program=$(missing "$@")
  [ -z "$program" ] || fail "$program is not installed: run .ci/install, or '.ci/install release' for .ci/release"
}

# Starts the calling script $1 again with the arguments $2..., once no other script uses the cache.
take_turn() {
  [ "${LOCKED_CACHE:-}" != "$cache" ] || return 0
  flock --nonblock "$cache/run.lock" true || echo "waiting for another .ci/run or .ci/release, which uses $cache"
  clean_up
  # With `--close`, a process that outlives its test does not keep the lock.
  LOCKED_CACHE=$cache exec flock --close "$cache/run.lock" bash "$@"
}

# Builds in the cache, unless $CARGO_TARGET_DIR is set.
choose_build_folder() {
  # Cargo never deletes the builds of earlier versions and settings.
  local gib_max=30
  [ -z "${CARGO_TARGET_DIR:-}" ] || return 0
  export CARGO_TARGET_DIR=$cache/target
  limit_size "$CARGO_TARGET_DIR" "$gib_max"
}

# Builds all programs, and names their folder in $BINARIES. With the one test, all crates have the same features and
# settings as in `cargo test --workspace`, and are not built again.
build_programs() {
  cargo build --workspace --bins --test strict_lints --locked
  export BINARIES=${CARGO_TARGET_DIR:-$PWD/target}/debug
}
