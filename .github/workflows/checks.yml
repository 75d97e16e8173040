name: checks

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  linux:
    runs-on: ubuntu-latest
    container: rust:1.100-bookworm
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          # The checks of compatibility build released commits.
          fetch-depth: 0
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/cache@v6
        with:
          path: |
            ~/.cache/rpcnet
            /usr/local/cargo/registry
          key: >-
            run-${{ hashFiles('rust-toolchain.toml', '.cargo/config.toml') }}-${{ hashFiles('Cargo.*', '.ci/**',
            'clients/common.sh', 'clients/*/test', 'testing/compatibility/released.sh') }}
          restore-keys: run-${{ hashFiles('rust-toolchain.toml', '.cargo/config.toml') }}-
      - run: .ci/install
      - run: .ci/run
      # The next checkout can use only the dependencies.
      - run: CARGO_TARGET_DIR=~/.cache/rpcnet/target cargo clean --workspace

  other-systems:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 90
    env:
      # Lets the TLS library build on Windows without NASM.
      AWS_LC_SYS_PREBUILT_NASM: "1"
    steps:
      # Tests compare files byte by byte.
      - run: git config --global core.autocrlf false
      - uses: actions/checkout@v7
      - run: rustup toolchain install
      - run: cargo test --package "rpcnet*" --locked --no-fail-fast

  release:
    if: github.ref_type == 'tag' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    container:
      image: rust:1.100-bookworm
      # For network namespaces, firewalls and containers.
      options: --privileged
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v3
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/install release
      - uses: actions/cache@v6
        with:
          path: |
            ~/.cache/rpcnet/releases
            ~/.cache/rpcnet/cargo-public-api
          key: release-${{ hashFiles('testing/compatibility/api', 'testing/compatibility/released.sh') }}
          restore-keys: release-
      - run: .ci/release
      - run: .ci/release --stalest 90
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: logs
          path: ~/.cache/rpcnet/results/*.log
