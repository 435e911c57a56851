#!/usr/bin/env bash
# Compiles a member of the workspace for `cargo xtask test`, and test programs without optimization.
# Optimizing them takes longer than it saves, and a profile cannot tell them from the library of their package.
# It needs bash: dash drops environment variables with a hyphen in their name, such as CARGO_BIN_EXE_maelstrom-counter.
# `lto` cannot be set in the profile: `cargo test --doc` would then compile everything again.
for argument; do
    if [ "$argument" = --test ]; then
        exec "$@" -C opt-level=0
    fi
done
# Each codegen unit has its own copies of generic code. Small units pay off only in incremental builds.
if [ "$CARGO_INCREMENTAL" = 0 ]; then
    exec "$@" -C lto=off -C codegen-units=1
fi
exec "$@" -C lto=off
