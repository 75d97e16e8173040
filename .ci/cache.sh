# The cache that all checkouts share. README.md lists its folders. Any of them may be deleted between runs.
# shellcheck shell=bash
cache=${XDG_CACHE_HOME:-$HOME/.cache}/rpcnet
mkdir -p "$cache"

digest() { sha256sum | cut -c 1-32; }

# Prints a digest of the names, modes and contents of the files that match git's pathspecs, whether committed or not.
digest_files() {
  git ls-files -z --cached --others --exclude-standard -- "$@" | LC_ALL=C sort -z -u |
    tar --create --format=gnu --mtime=@0 --owner=0 --group=0 --numeric-owner --mode=go= \
      --ignore-failed-read --warning=no-failed-read --null --files-from=- | digest
}

# Prints the versions of those of the given programs that are installed.
versions() {
  local program
  for program; do "$program" --version 2>/dev/null || true; done
}

# Succeeds if the file $1 contains exactly the key $2.
has_key() { [ -f "$1" ] && [ "$(<"$1")" = "$2" ]; }

# Empties the folder $1 and fills it with the command $3..., unless this has already succeeded for the key $2.
fill_once() {
  if has_key "$1/key" "$2"; then return; fi
  rm -rf "$1"
  mkdir -p "$1"
  "${@:3}"
  echo "$2" >"$1/key"
}

# Makes the build folder $1 safe for this checkout. Cargo compares only modification times, and tests contain the path
# of their checkout, so only the dependencies of another checkout's build can stay.
claim_build_folder() {
  local checkout lock
  # The inode and its time of birth tell clones at the same path apart.
  checkout="$PWD $(stat --format '%i %w' .git)"
  if has_key "$1/checkout" "$checkout"; then return; fi
  rm -rf "${1:?}"/{checkout,tmp,tests}
  mkdir -p "$1"
  # Clippy and the builds for other systems have folders within this one.
  find "$1" -maxdepth 4 -name .cargo-lock | while read -r lock; do
    CARGO_TARGET_DIR=${lock%/*/*} cargo clean --workspace --locked --quiet
    CARGO_TARGET_DIR=${lock%/*/*} cargo clean --workspace --locked --quiet --release
    # The older Cargo that builds for other systems has a layout of its own.
    rm -rf "${lock%/*}/.fingerprint"
  done
  echo "$checkout" >"$1/checkout"
}

# Deletes the folder $1 if it has more than $2 GiB.
limit_size() {
  if [ -d "$1" ] && (($(du --summarize --block-size=1G "$1" | cut -f 1) > $2)); then rm -rf "$1"; fi
}
