name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  CARGO_INCREMENTAL: "0"
  RUSTUP_TOOLCHAIN: 1.100.1

# A repository's caches share 10 GB. So only `main` saves them, each has one writer, and no key changes with every commit.
jobs:
  verify:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4]
    env:
      ALLOTMENT_CHROMIUM: /usr/bin/google-chrome
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          # The compatibility checks build earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - name: Remove unused toolchains to free disk space
        run: sudo rm -rf /usr/local/lib/android /usr/local/.ghcup /usr/share/dotnet
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt --no-self-update
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          init-shell: none
      - uses: Swatinem/rust-cache@6323deb102c322ba6fcbdcafc7e3dddab59af2b6 # v2.9.2
        with:
          shared-key: tests
          save-if: ${{ github.ref == 'refs/heads/main' && matrix.shard == 1 }}
      - name: Restore Go's caches
        id: go
        uses: actions/cache/restore@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: |
            ~/.cache/go-build
            ~/go/pkg/mod
          key: go-ubuntu-24.04-${{ hashFiles('tests/**/go.sum', 'xtask/src/assets/system.rs') }}
      # This must follow rust-cache, which removes from `target` what Cargo has not built.
      - name: Restore the test programs
        id: assets
        uses: actions/cache/restore@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: target/assets
          key: assets-verify-ubuntu-24.04-${{ hashFiles('tests/**/go.sum', 'xtask/src/assets.rs', 'xtask/src/assets/**', 'xtask/src/node/**') }}
      # The job `node` runs the tests on a real kubelet, which need root.
      - run: cargo xtask verify --without root --shard ${{ matrix.shard }}/${{ strategy.job-total }}
      - name: Save Go's caches
        if: github.ref == 'refs/heads/main' && matrix.shard == 1 && steps.go.outputs.cache-hit != 'true'
        uses: actions/cache/save@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: |
            ~/.cache/go-build
            ~/go/pkg/mod
          key: ${{ steps.go.outputs.cache-primary-key }}
      - name: Save the test programs
        if: github.ref == 'refs/heads/main' && matrix.shard == 1 && steps.assets.outputs.cache-hit != 'true'
        uses: actions/cache/save@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: target/assets
          key: ${{ steps.assets.outputs.cache-primary-key }}

  node:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0
          persist-credentials: false
      - name: Remove unused toolchains to free disk space
        run: sudo rm -rf /usr/local/lib/android /usr/local/.ghcup /usr/share/dotnet
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt --no-self-update
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          init-shell: none
      - uses: Swatinem/rust-cache@6323deb102c322ba6fcbdcafc7e3dddab59af2b6 # v2.9.2
        with:
          shared-key: tests
          save-if: false
      - name: Restore Go's caches
        id: go
        uses: actions/cache/restore@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: |
            ~/.cache/go-build
            ~/go/pkg/mod
          key: go-ubuntu-24.04-${{ hashFiles('tests/**/go.sum', 'xtask/src/assets/system.rs') }}
      # This must follow rust-cache, which removes from `target` what Cargo has not built.
      - name: Restore the test programs
        id: assets
        uses: actions/cache/restore@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: target/assets
          key: assets-node-ubuntu-24.04-${{ hashFiles('tests/**/go.sum', 'xtask/src/assets.rs', 'xtask/src/assets/**', 'xtask/src/node/**') }}
      - name: Prepare the machine for the test node
        run: |
          sudo modprobe --all br_netfilter overlay tun
          # Some worker tests run as another ordinary user, who creates user namespaces and runs programs from the checkout.
          sudo sysctl --write kernel.apparmor_restrict_unprivileged_userns=0
          chmod o+x "$HOME"
      - name: Run the tests on a real kubelet, and those of worker nodes
        run: |
          # sudo resets PATH and HOME, through which the toolchains and their caches are found.
          as_root() {
            sudo --preserve-env=CI,CARGO_INCREMENTAL,RUSTUP_TOOLCHAIN,MAMBA_ROOT_PREFIX env "PATH=$PATH" "HOME=$HOME" "$@"
          }
          # On a machine that cannot run the node, `--test` would skip every test and pass. This command fails there.
          as_root cargo xtask node true
          as_root cargo xtask node --test
      - name: Make the test programs readable for the cache
        run: |
          sudo chown --recursive "$(id --user):$(id --group)" target/assets
      - name: Save the test programs
        if: github.ref == 'refs/heads/main' && steps.assets.outputs.cache-hit != 'true'
        uses: actions/cache/save@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: target/assets
          key: ${{ steps.assets.outputs.cache-primary-key }}

  macos:
    runs-on: macos-15
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --no-self-update
      - uses: Swatinem/rust-cache@6323deb102c322ba6fcbdcafc7e3dddab59af2b6 # v2.9.2
        with:
          save-if: ${{ github.ref == 'refs/heads/main' }}
      # Unlike `cargo demo`, this has the allocator of a release.
      - run: cargo run --locked --package allot -- demo
