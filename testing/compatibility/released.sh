# Shared by the scripts that compare the tree with the last release.
# shellcheck shell=bash

# The commit of the last release, 0.2.5.
released=94b79367

# The directories with prebuilt programs of the tree and of the release, as absolute paths.
[ -z "${BINARIES:-}" ] || BINARIES=$(cd "$BINARIES" && pwd)
[ -z "${RELEASED_BINARIES:-}" ] || RELEASED_BINARIES=$(cd "$RELEASED_BINARIES" && pwd)

cd "$(dirname "${BASH_SOURCE[0]}")/../.." || exit
tree=$PWD
# shellcheck source=.ci/cache.sh
source .ci/cache.sh

mkdir -p "${CARGO_TARGET_DIR:-target}"
tree_build=$(cd "${CARGO_TARGET_DIR:-target}" && pwd)

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

step() { printf '\n-- %s (%ss)\n' "$*" "$SECONDS"; }

# Sets RELEASED_BINARIES, unless it is set, to a copy of the release's programs. The cache keeps them.
use_released_programs() {
  local folder=$cache/releases/$released programs=(rpcnet languages conformance shards)
  if ! git cat-file -e "$released^{commit}"; then
    echo "error: this repository has no commit $released; if it is a shallow clone, run \`git fetch --unshallow\`" >&2
    return 1
  fi
  [ -z "${RELEASED_BINARIES:-}" ] || return 0
  mkdir -p "$cache/releases"
  RELEASED_BINARIES=$scratch/released
  {
    flock 9
    fill_once "$folder" "${programs[*]}" build_released_programs "$folder" "${programs[@]}" 9>&-
    cp -R "$folder" "$RELEASED_BINARIES"
  } 9>"$folder.lock"
}

# Builds the programs $2... from the source of the release, and writes them into the folder $1.
build_released_programs() {
  local source=$scratch/source programs=("${@:2}")
  step "build $released"
  mkdir "$source"
  git archive "$released" | tar -x -C "$source"
  # The build shares the tree's dependencies. The path of the wrapper keeps the packages of both workspaces apart.
  printf '#!/bin/sh\nexec "$@"\n' >"$source/wrapper"
  chmod +x "$source/wrapper"
  RUSTC_WORKSPACE_WRAPPER=$source/wrapper CARGO_BUILD_BUILD_DIR=$tree_build cargo build --quiet --locked --workspace \
    --manifest-path "$source/Cargo.toml" --target-dir "$source/target" "${programs[@]/#/--bin=}" --test evolution
  (cd "$source/target/debug" && cp "${programs[@]}" "$1")
}
