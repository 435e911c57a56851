#!/bin/sh
# rustdoc, with options allowed that are not stable.
RUSTC_BOOTSTRAP=1 exec rustdoc "$@"
