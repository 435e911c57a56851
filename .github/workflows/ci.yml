name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  linux:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          # Some steps read the last release from the history.
          fetch-depth: 0
      - uses: ./.github/actions/linux-tools
      - run: .ci/run

  macos:
    runs-on: macos-15
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.100 --profile minimal && rustup default 1.100
      - run: brew install cargo-nextest nats-server prometheus
      # The tests compare replies with those of Redis 7.0, which Homebrew lacks.
      - uses: actions/checkout@v4
        with:
          repository: redis/redis
          ref: 7.0.15
          path: target/redis
      - run: make -C target/redis -j 4 BUILD_TLS=yes && echo "$PWD/target/redis/src" >> "$GITHUB_PATH"
      - run: cargo quipu challenge 4
      - run: cargo xtask setup
      - run: cargo xtask test
