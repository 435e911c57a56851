#!/bin/sh
# Runs Redis's own Tcl tests against a running server, and prints the counts and the failures of each unit. Needs tclsh.
#
#   redis_suite.sh REDIS_SOURCES PORT [UNIT...]
#
# The server must listen on 127.0.0.1. The tests delete its data. `maxmemory` leaves changed settings behind, so it runs last.
sources=$1 port=$2
shift 2
[ $# -gt 0 ] || set -- type/incr type/string bitops bitfield sort type/list type/list-2 type/list-3 type/set type/zset \
    type/stream type/stream-cgroups geo type/hash type/hash-field-expire hyperloglog expire scan keyspace protocol multi \
    pubsub pubsubshard tracking scripting functions dump other slowlog introspection introspection-2 info info-command latency-monitor \
    acl acl-v2 maxmemory
skipped=$(cd "$(dirname "$0")" && pwd)/redis_suite_skipped.txt
cd "$sources" || exit
for unit; do
    # Redis skips these units on an external server. Run a copy without the parts that must start a server.
    case $unit in
    acl*) parts='/^set server_path/,$d' ;;
    maxmemory) parts='1,/^}/d; /^proc slave_query_buffer/,/^test_slave_buffers "/d; /"external:skip"/,$d
        s/set clients {}/r config resetstat; &/' ;;
    type/hash-field-expire) parts='/debug set-active-expire/d; /sanitize-dump-payload/d; 0,/needs:debug/s/needs:debug//' ;;
    pubsubshard) parts='2,${/^start_server/,$d}' ;;
    info | latency-monitor) parts= ;;
    *) parts=none ;;
    esac
    file=$unit
    if [ "$parts" != none ]; then
        file=$unit-here
        sed "$parts; s/external:skip//" "tests/unit/$unit.tcl" >"tests/unit/$file.tcl"
    fi
    tclsh tests/test_helper.tcl --host 127.0.0.1 --port "$port" --durable --ignore-encoding --ignore-digest \
        --tags '-needs:repl -needs:debug -needs:pfdebug' --skipfile "$skipped" --single "unit/$file" >quipu.log 2>&1
    # The output repeats the failed tests at its end.
    awk -v unit="$unit" '
        { gsub(/\033\[[0-9;]*m/, "") }
        /tests failed/ { exit }
        /^\[ok\]/ { passed++ }
        /^\[(err|exception|TIMEOUT)\]/ { failed++; names = names "\n    " $0 }
        END { print unit ": " passed + 0 " passed, " failed + 0 " failed" names }' quipu.log
done
