name: audit

on:
  pull_request:
    paths: ["**/Cargo.lock", "**/package.json", "**/pyproject.toml", ".github/**"]
  # New advisories also concern an unchanged tree.
  schedule: [{ cron: "17 5 * * *" }]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  advisories:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: stable
          cache: false
      # OSV has the advisories of RustSec and of GitHub. Those of s2n-quic are only in the latter.
      - run: go install github.com/google/osv-scanner/v2/cmd/osv-scanner@latest
      - run: osv-scanner scan source --config .github/osv-scanner.toml --recursive .
