# Settings and functions of the scripts in this folder.
# shellcheck shell=bash
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit

tools=${TOOLS:-${XDG_CACHE_HOME:-~/.cache}/rpcnet/tools}
export PATH=$PATH:$tools/usr/bin:$tools/usr/sbin:$tools/conda/bin

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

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

# Runs `.ci/install` for `run` or `release` in the background, so that the build goes on.
start_installation() {
  .ci/install "$1" >"$scratch/installation" 2>&1 &
  installation=$!
}

# Waits for an installation, and fails if one of the given programs is missing.
require() {
  if [ -n "${installation:-}" ]; then
    wait "$installation" || { cat "$scratch/installation" && fail "the installation has failed: its log is above"; }
    installation=
  fi
  local program
  program=$(missing "$@")
  [ -z "$program" ] || fail "$program is not installed: run .ci/install, or '.ci/install release' for .ci/release"
}

# Builds all programs, and names their folder in $BINARIES. With `--tests`, the dependencies have the same features as
# in `cargo test --workspace`, and are not built again.
build_programs() {
  cargo build --workspace --bins --tests --locked
  export BINARIES=${CARGO_TARGET_DIR:-$PWD/target}/debug
}
