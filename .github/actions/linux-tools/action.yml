name: Linux tools
description: The toolchain, micromamba, and the cache of earlier releases and passed proofs

runs:
  using: composite
  steps:
    # The version is fixed, so that a new lint of Clippy fails no unrelated change.
    - shell: bash
      run: |
        rustup toolchain install 1.100 --profile minimal --component clippy,rustfmt \
          --target wasm32-unknown-unknown,aarch64-apple-darwin
        rustup default 1.100
    - uses: mamba-org/setup-micromamba@v2
      with:
        micromamba-binary-path: ${{ runner.temp }}/bin/micromamba
        init-shell: none
    - shell: bash
      run: echo "$RUNNER_TEMP/bin" >> "$GITHUB_PATH"
    - uses: actions/cache@v4
      with:
        path: |
          ~/.cache/quipu/passed
          ~/.cache/quipu/releases
        key: quipu-${{ hashFiles('proofs/**', 'xtask/src/**') }}
        restore-keys: quipu-
