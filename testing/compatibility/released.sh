# Shared by the scripts in this folder, which build released commits and the tree in scratch workspaces.
# shellcheck shell=bash

# The directories with prebuilt programs of the tree and of the released commit, as absolute paths.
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

# Prints the full hash of the commit $1.
find_commit() {
  git rev-parse --quiet --verify "$1^{commit}" || {
    echo "error: this repository has no commit $1; if it is a shallow clone, run \`git fetch --unshallow\`" >&2
    return 1
  }
}

# The checks that compile released crates use one build directory and the same settings, to share the dependencies.
use_shared_build() {
  export CARGO_TARGET_DIR=$tree_build/compatibility
  export CARGO_PROFILE_DEV_DEBUG=0 CARGO_INCREMENTAL=0 AWS_LC_SYS_NO_JITTER_ENTROPY=1
  # Users build without the flags of .cargo/config.toml.
  export RUSTFLAGS=
}

# Sets RELEASED_BINARIES to a copy of the programs that the cache has under the name $1. If they are missing, or were
# built for another key than $2, the function $3 first writes them into the folder that it is given.
use_cached_programs() {
  local folder=$cache/releases/$1
  mkdir -p "$cache/releases"
  RELEASED_BINARIES=$scratch/released
  {
    flock 9
    fill_once "$folder" "$2" "$3" "$folder" 9>&-
    cp -R "$folder" "$RELEASED_BINARIES"
  } 9>"$folder.lock"
}

# Builds the CLI and the test servers of `$commit` from its own source, and writes them into the folder $1.
build_own_programs() {
  local source=$scratch/source programs=(rpcnet languages conformance)
  step "build ${commit:?}"
  mkdir "$source"
  git archive "$commit" | tar -x -C "$source"
  # The build shares the tree's dependencies. The path of the wrapper keeps the packages of both workspaces apart.
  printf '#!/bin/sh\nexec "$@"\n' >"$source/wrapper"
  chmod +x "$source/wrapper"
  RUSTC_WORKSPACE_WRAPPER=$source/wrapper CARGO_BUILD_BUILD_DIR=$tree_build cargo build --quiet --locked --workspace \
    --manifest-path "$source/Cargo.toml" --target-dir "$source/target" "${programs[@]/#/--bin=}" --test evolution
  (cd "$source/target/debug" && cp "${programs[@]}" "$1")
}

# Copies the tree to `$copy`, and replaces the paths $2... with those of the commit $1. Only the files that differ from
# the tree's get a new modification time.
copy_tree_with() {
  local file
  copy=$scratch/copy
  mkdir "$copy"
  git ls-files -z --cached --others --exclude-standard |
    tar --create --format=posix --ignore-failed-read --null --files-from=- | tar -x -C "$copy"
  (cd "$copy" && rm -rf "${@:2}")
  git archive "$@" | tar -x -m -C "$copy"
  while IFS= read -r -d '' file; do
    if cmp -s "$file" "$copy/$file"; then touch -r "$file" "$copy/$file"; fi
  done < <(git ls-tree -r -z --name-only "$@")
  # Build scripts also watch directories.
  while IFS= read -r -d '' file; do
    if [ -d "$file" ]; then touch -r "$file" "$copy/$file"; fi
  done < <(cd "$copy" && find . -type d -print0)
}

# Gives `$copy` a copy of the tree's build, so that cargo compiles only the replaced files. In the tree's own build
# directory, it would later take their programs for those of the tree.
copy_build() {
  local file
  export CARGO_TARGET_DIR=$copy/target
  mkdir -p "$CARGO_TARGET_DIR"
  (cd "$tree" && cargo build --workspace --bins --test strict_lints --locked --target-dir "$tree_build" \
    --message-format json-render-diagnostics) | jq -r '.filenames[]?, .out_dir // empty' >"$scratch/artifacts"
  # Each build has the folder debug/build/PACKAGE/HASH. The tests and the builds with other settings are many times
  # larger, and stay out.
  while read -r file; do
    case $file in
      "$tree_build"/debug/build/*) echo "${file#"$tree_build"/}" ;;
      *) find "$tree_build/debug/build" -maxdepth 4 -samefile "$file" -printf 'debug/build/%P\n' ;;
    esac
  done <"$scratch/artifacts" | cut -d / -f 1-4 | sort -u |
    (cd "$tree_build" && xargs -d '\n' cp -a --parents --reflink=auto -t "$CARGO_TARGET_DIR")
}

# Creates the workspace $scratch/$1 with the one member `member`, whose files the caller writes. $1 is the hash of a
# commit. Dependencies with `workspace = true` are the crates of $1, and the tree's versions of all others.
# Sets `workspace`.
#
# Cargo tells packages apart by name, version and path within the workspace, and notices changes only by modification
# times, which are old in an archive. A commit is therefore extracted into a directory with its hash as the name.
create_workspace() {
  workspace=$scratch/$1
  local source=$workspace/$1
  mkdir -p "$workspace/member" "$source"
  git archive "$1" | tar -x -C "$source"
  cp Cargo.lock "$workspace"
  {
    printf '[workspace]\nresolver = "3"\nmembers = ["member"]\nexclude = ["%s"]\n\n' "$1"
    # Without the tree's profiles: they optimize some dependencies, which takes longer than the checks run.
    sed -E -e '/^\[workspace.package\]/,$!d' -e '/^\[profile/,$d' \
      -e "s|path = \"([^\"]+)\", version = \"[^\"]+\"|path = \"$source/\1\"|" Cargo.toml
  } >"$workspace/Cargo.toml"
}
