# Settings and functions of `run` and `release`.
# shellcheck shell=bash
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit
export CARGO_TERM_COLOR=never

step() { printf '\n== %s (%ss)\n' "$*" "$SECONDS"; }

programs=$(mktemp -d)
trap 'rm -rf "$programs"' EXIT
export PATH=$PATH:$programs/usr/bin:$programs/usr/sbin:$programs/conda/bin

# Runs a function that installs programs in the background, so that the build goes on.
start_installation() {
  cargo --version
  df -h . # On a full disk, the linker only says "bus error".
  "$1" >"$programs/log" 2>&1 &
  installation=$!
}

# Waits for the installation, and fails if one of the given programs is missing.
require() {
  wait "$installation" || true
  for program; do
    command -v "$program" >/dev/null && continue
    cat "$programs/log"
    echo "error: $program is not installed; the log of the installation is above" >&2
    exit 1
  done
}

# Unpacks Debian packages instead of installing them, which would start their services.
unpack() {
  (cd "$programs" && apt-get download "$@" && for file in *.deb; do dpkg --extract "$file" .; done)
}
