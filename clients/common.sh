# Builds both packages, and installs them outside the checkout as a user would. For the tests, examples and benchmarks.
# $WORK is the directory for this. By default it is temporary; set it to keep the downloads.
# shellcheck shell=bash
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
temporary=$(mktemp -d)
mkdir -p "${WORK:=$temporary}"
WORK=$(cd "$WORK" && pwd)
export WORK PYTHONDONTWRITEBYTECODE=1 PIP_DISABLE_PIP_VERSION_CHECK=1
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$temporary"' EXIT

# Builds the programs of the given packages, unless $BINARIES names a directory that has them.
build() {
  if [ -z "${BINARIES:-}" ]; then
    (cd "$root" && cargo build --locked --bins "${@/#/--package=}")
    BINARIES=$(cd "$root" && cd "${CARGO_TARGET_DIR:-target}/debug" && pwd)
  fi
  BINARIES=$(cd "$BINARIES" && pwd)
  export BINARIES
}

# Installs a wheel of the Python runtime, mypy and the given packages into a virtual environment, and activates it.
install_python() {
  [ -x "$WORK/python/bin/pip" ] || python3 -m venv "$WORK/python"
  PATH=$WORK/python/bin:$PATH
  pip wheel --quiet --no-deps --wheel-dir "$temporary" "$root/clients/python"
  pip install --quiet --force-reinstall --no-deps "$temporary"/rpcnet-*.whl
  pip install --quiet "$temporary"/rpcnet-*.whl mypy==2.5.0 "$@"
}

# Installs a package of the TypeScript runtime, tsc, esbuild and the given packages into the current directory.
install_typescript() {
  local install=(npm install --silent --no-audit --no-fund --no-package-lock --ignore-scripts --prefer-offline)
  echo '{"private": true, "type": "module"}' >package.json
  rm -rf node_modules/rpcnet
  PATH=$PWD/node_modules/.bin:$PATH
  "${install[@]}" typescript@7.1.2 esbuild@0.28.2 "$@"
  mkdir "$temporary/package"
  cp -R "$root"/clients/typescript/{src,package.json,tsconfig.json,README.md} "$root"/LICENSE-* "$temporary/package"
  (cd "$temporary/package" && npm pack >log 2>&1 || { cat log && false; })
  "${install[@]}" "$temporary"/package/rpcnet-*.tgz
}

# Runs cargo for WebAssembly. $WASM_TOOLCHAIN can name another, also older, installation of Rust with this target.
wasm_cargo() {
  PATH=${WASM_TOOLCHAIN:+$WASM_TOOLCHAIN/bin:}$PATH \
    cargo "$1" --locked ${WASM_TOOLCHAIN:+--ignore-rust-version} --target wasm32-unknown-unknown "${@:2}"
}

# Writes the module $1 and its JavaScript into the folder $2, with further options for wasm-bindgen. Installs the version
# of it that the current workspace uses.
bind_wasm() {
  local package tool
  package=$(cargo pkgid --locked wasm-bindgen)
  tool=${TOOLS:-${XDG_CACHE_HOME:-~/.cache}/rpcnet/tools}/wasm-bindgen-${package##*@}
  [ -x "$tool/bin/wasm-bindgen" ] ||
    cargo install --debug --root "$tool" --bin wasm-bindgen "wasm-bindgen-cli@${package##*@}"
  "$tool/bin/wasm-bindgen" --target web --no-typescript --out-dir "$2" "${@:3}" "$1"
}

# Installs Playwright into the current directory.
install_playwright() { npm install --silent --no-audit --no-fund --prefer-offline --prefix . playwright-core@1.66.1; }
