#!/usr/bin/env bash
# Runs a test for cargo-nextest, and appends its user time, system time and name to the file $TEST_TIMES.
# If the test fails, this appends the date and its name to the file $TEST_FAILURES.
if [ -z "$NEXTEST_TEST_NAME" ]; then
    exec "$@"
fi

# After a timeout, this signal goes to the test too. The script must outlive it.
trap : TERM

TIMEFORMAT="%U %S $NEXTEST_BINARY_ID $NEXTEST_TEST_NAME"
{ time "$@" 2>&3 3>&-; } 3>&2 2>>"$TEST_TIMES"
status=$?

if [ "$status" -ne 0 ]; then
    echo "$(date -u +%Y-%m-%dT%H:%M:%SZ) $NEXTEST_BINARY_ID $NEXTEST_TEST_NAME" >>"$TEST_FAILURES"
fi
exit "$status"
