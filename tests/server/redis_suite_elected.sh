#!/bin/sh
# Runs Redis's own Tcl tests at the leader of three new sites with an elected home. All keys are in the mode `strong`, so every
# command with a key runs in the draft. Needs tclsh and redis-cli.
#
#   redis_suite_elected.sh REDIS_SOURCES PORT [UNIT...]
#
# The sites listen on 127.0.0.1, on PORT and the next two ports. `QUIPU` names another program than `quipu`.
set -eu
sources=$1 port=$2
shift 2
data=$(mktemp -d)
servers=
trap 'kill $servers; wait; rm -r "$data"' EXIT
trap exit INT TERM

serve() {
    site=$1 number=$2
    shift 2
    "${QUIPU:-quipu}" serve --site "$site" --port $((port + number)) --data "$data/$site" --failover-after 10000 "$@" \
        2>"$data/$site.log" &
    servers="$servers $!"
}
serve paris 0
serve tokyo 1 --peer "127.0.0.1:$port"
serve oslo 2 --peer "127.0.0.1:$port"

waited=0
until redis-cli -p "$port" info 2>/dev/null | grep -q '^home_leader:paris'; do
    if [ $((waited += 1)) -gt 30 ]; then
        echo "error: paris has not become the leader within 30 seconds" >&2
        cat "$data"/*.log >&2
        exit 1
    fi
    sleep 1
done
"$(dirname "$0")/redis_suite.sh" "$sources" "$port" "$@"
