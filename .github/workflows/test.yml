name: Test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  CARGO_INCREMENTAL: "0"

jobs:
  test:
    name: ${{ matrix.part }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ matrix.part == 'days' && 300 || 90 }}
    strategy:
      fail-fast: false
      matrix:
        part: [short, lint, kuberay, days, kubernetes, polars, ray, oldest-kubernetes, benchmarks, browser, node-pools, providers, dist, go-vet, tools, site]
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cache/ostler
            ~/.cargo/registry
          key: ${{ matrix.part }}-${{ hashFiles('Cargo.lock', 'Makefile', 'tools/**/*.sh', 'tools/**/go.mod') }}
          restore-keys: ${{ matrix.part }}-

      - name: Allow the namespaces that isolate the tests
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: rustup toolchain install
      - run: make test-${{ matrix.part }}
      - name: Check for known vulnerabilities
        if: matrix.part == 'lint'
        run: ~/.cache/ostler/lint-env/bin/cargo-deny check advisories

      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: logs-${{ matrix.part }}
          path: target/test-logs
