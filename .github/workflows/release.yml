# See docs/dev/releasing.md. A manual run builds the same files, but publishes nothing.
name: Release

on:
  push:
    tags: ["v[0-9]*"]
  workflow_dispatch:

permissions:
  contents: read

env:
  CARGO_INCREMENTAL: "0"
  RUSTUP_TOOLCHAIN: 1.100.1
  REGISTRY: ${{ vars.REGISTRY }}

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - &checkout
        uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - &toolchain
        run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --no-self-update
      - if: github.event_name == 'push'
        run: cargo xtask check-tag "$GITHUB_REF_NAME"

  test:
    needs: version
    uses: ./.github/workflows/ci.yml

  macos-aarch64:
    needs: version
    runs-on: macos-15
    timeout-minutes: 90
    continue-on-error: true
    steps:
      - *checkout
      - *toolchain
      # The training has run only on Linux.
      - run: cargo xtask dist --no-pgo
      - &upload
        uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: build-${{ github.job }}
          path: target/dist/allot-*
          if-no-files-found: error
          overwrite: true

  linux-x86_64:
    needs: version
    runs-on: ubuntu-24.04
    # A binary needs the glibc that it was built with, and the runner's is newer than Debian 12's.
    container: &debian rust:1.100.1-bookworm
    timeout-minutes: 180
    steps: &linux
      - *checkout
      - name: Update the C libraries and certificates that the image copies
        run: apt-get update && apt-get install --yes --only-upgrade ca-certificates libc6 libgcc-s1
      - run: rustup component add llvm-tools
      - run: cargo xtask dist
      - name: Build the image from the archive's binary
        run: |
          tar --extract --file target/dist/allot-*.tar.gz --directory "$RUNNER_TEMP" --strip-components 1
          cargo xtask image --binary "$RUNNER_TEMP/allot" --licenses --output "target/dist/allot-image-$GITHUB_JOB.tar"
      - *upload

  linux-aarch64:
    needs: version
    runs-on: ubuntu-24.04-arm
    container: *debian
    timeout-minutes: 180
    continue-on-error: true
    steps: *linux

  assemble:
    needs: [linux-x86_64, linux-aarch64, macos-aarch64]
    # Only x86-64 Linux is required. The other builds may fail or time out.
    if: ${{ !cancelled() && needs.linux-x86_64.result == 'success' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - *checkout
      - *toolchain
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: build-*
          merge-multiple: true
          path: target/dist
      - run: cargo xtask chart --image-repository "${REGISTRY:+$REGISTRY/}allot"
      - run: cargo xtask checksums
      - run: cargo xtask release-notes --base-url "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_SHA" > target/dist/notes.md
      - uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: release
          path: target/dist
          overwrite: true

  # Only this job can write, and it runs no code of the repository or its dependencies.
  publish:
    needs: [test, assemble]
    if: ${{ !cancelled() && github.event_name == 'push' && needs.test.result == 'success' && needs.assemble.result == 'success' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    env:
      GH_REPO: ${{ github.repository }}
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: release
      - name: Push the image and the chart
        if: env.REGISTRY != ''
        run: |
          skopeo login --username "$GITHUB_ACTOR" --password-stdin "${REGISTRY%%/*}" <<< "$GH_TOKEN"
          helm registry login --username "$GITHUB_ACTOR" --password-stdin "${REGISTRY%%/*}" <<< "$GH_TOKEN"
          skopeo copy oci-archive:allot-image-linux-x86_64.tar "docker://$REGISTRY/allot:${GITHUB_REF_NAME#v}"
          helm push "allotment-${GITHUB_REF_NAME#v}.tgz" "oci://$REGISTRY/charts"
      - name: Create the release
        env:
          IS_PRERELEASE: ${{ contains(github.ref_name, '-') }}
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --prerelease="$IS_PRERELEASE" --notes-file notes.md allot* SHA256SUMS
