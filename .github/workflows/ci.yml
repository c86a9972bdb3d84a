name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  schedule:
    # New advisories appear without a change, and new seeds may find old bugs.
    - cron: "17 4 * * 1"

permissions:
  contents: read

jobs:
  check:
    if: github.event_name != 'schedule'
    name: ${{ matrix.jobs }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # macOS is for development only, so it doesn't hold up a release.
    continue-on-error: ${{ matrix.jobs == 'macos' && github.ref_type == 'tag' }}
    # The jobs install Debian's packages, mount file systems and start containers.
    container:
      image: rust:1.95-bookworm
      options: --privileged --init --volume /var/lib/containers --volume /tmp
    strategy:
      fail-fast: false
      matrix:
        # The jobs of a line share a build.
        jobs:
          - clippy embedded patches lint
          - macos
          - tests slow long interface dockerfile simulation portable
          - e2e chart disks backup site bucket kafka registry wheel console kubernetes
    steps:
      - uses: actions/checkout@v5
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: .ci/run ${{ matrix.jobs }}

  seeds:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
      - run: rustup toolchain install
      - run: .ci/run seeds
        env:
          PROGLOG_CLUSTERS: 100

  advisories:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
      - uses: EmbarkStudios/cargo-deny-action@v2
        with:
          command: check advisories

  dist:
    if: github.ref_type == 'tag'
    needs: [check, advisories]
    timeout-minutes: 90
    # If the build for macOS fails, the release is drafted without its archive.
    continue-on-error: ${{ startsWith(matrix.os, 'macos') }}
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, ubuntu-24.04-arm, macos-15]
    runs-on: ${{ matrix.os }}
    steps:
      - uses: actions/checkout@v5
      - name: The tag names the crate's version
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - if: runner.os == 'Linux'
        run: sudo apt-get update && sudo apt-get install -y buildah debhelper
      - run: rustup toolchain install
      - run: deploy/dist
      - uses: actions/upload-artifact@v6
        with:
          name: ${{ matrix.os }}
          path: dist/

  release:
    needs: dist
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          path: dist
          merge-multiple: true
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." dist/*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
