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
exec "$@" -C lto=off
