#!/usr/bin/env bash
# Compiles a member of the workspace for `cargo xtask test`, and optimizes the libraries in which slow tests spend their time.
#
# A profile cannot do this. It would compile all dependencies again, and also optimize the test programs of these packages,
# which takes longer than it saves.
# It needs bash: dash drops environment variables with a hyphen in their name, such as CARGO_BIN_EXE_maelstrom-counter.
for argument; do
    # The server's simulator is a test program, but runs far longer than it compiles.
    if [ "$argument" = --test ] && [ "$CARGO_CRATE_NAME" != faults ]; then
        exec "$@" -C opt-level=0
    fi
done

options=(-C lto=off)

# The list must contain the workspace's dependencies of each entry: at this level, a crate calls the copies of generic code
# that its dependencies have already compiled.
case "$CARGO_CRATE_NAME" in
    faults | quipu_crdt | quipu_harness | quipu_histories | quipu_lua | quipu_maelstrom | quipu_node | quipu_rdb | quipu_sim | \
        quipu_site | quipu_store | quipu_study)
        options+=(-C opt-level=s -C debug-assertions=on)
        ;;
esac

# Each codegen unit has its own copies of generic code. Small units pay off only in incremental builds.
if [ "$CARGO_INCREMENTAL" = 0 ]; then
    options+=(-C codegen-units=1)
fi
exec "$@" "${options[@]}"
