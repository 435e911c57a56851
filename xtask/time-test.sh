#!/usr/bin/env bash
# Runs a test for cargo-nextest, and appends its user time, system time and name to the file $TEST_TIMES.
if [ -z "$NEXTEST_TEST_NAME" ]; then
    exec "$@"
fi

TIMEFORMAT="%U %S $NEXTEST_BINARY_ID $NEXTEST_TEST_NAME"
{ time "$@" 2>&3 3>&-; } 3>&2 2>>"$TEST_TIMES"
