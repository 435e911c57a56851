name: Release

on:
  push:
    tags: ["v0.1.*"]

permissions:
  contents: read

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v4
      - name: The tag names the version of the crates and of the npm package
        run: |
          grep --line-regexp --fixed-strings "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
          test "$(jq --raw-output .version npm/package.json)" = "${GITHUB_REF_NAME#v}"

  binaries:
    needs: version
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm, macos-15]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.100 --profile minimal && rustup default 1.100
      - if: runner.os == 'macOS'
        run: cargo build --release --locked --package quipu --bins
      # The image has an older glibc than the runner, so its programs run on more systems.
      - if: runner.os == 'Linux'
        run: |
          docker run --rm --user "$(id -u)" --volume "$PWD:/src" --volume "$(rustc --print sysroot):/rust:ro" \
            --workdir /src --env CARGO_HOME=/tmp/cargo --env PATH=/rust/bin:/usr/bin \
            buildpack-deps:22.04 cargo build --release --locked --package quipu --bins
      - run: target/release/quipu challenge 4
      - name: Pack the programs
        run: |
          name="quipu-${GITHUB_REF_NAME#v}-$(rustc --print host-tuple)"
          mkdir "$name"
          cp target/release/quipu target/release/maelstrom-counter LICENSE-* README.md "$name"
          tar -czf "$name.tar.gz" "$name"
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.runner }}
          path: quipu-*.tar.gz
          if-no-files-found: error

  npm:
    needs: version
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.100 --profile minimal --target wasm32-unknown-unknown && rustup default 1.100
      - run: cargo xtask npm
      - uses: actions/upload-artifact@v4
        with:
          name: npm
          path: npm/dist/quipu-crdt-*.tgz
          if-no-files-found: error

  publish:
    needs: [binaries, npm]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          merge-multiple: true
      - name: Create a draft release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          sha256sum quipu-* > SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." quipu-* SHA256SUMS
