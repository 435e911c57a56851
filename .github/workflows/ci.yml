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
          # The step `upgrade` builds earlier releases from the history.
          fetch-depth: 0
      - uses: ./.github/actions/linux-tools
      - run: .ci/run

  macos:
    runs-on: macos-15
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.95 --profile minimal && rustup default 1.95
      - run: brew install cargo-nextest nats-server prometheus redis
      - run: cargo quipu challenge 4
      - run: cargo xtask setup
      - run: cargo xtask test
