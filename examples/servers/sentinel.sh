#!/bin/sh
# Starts a server with a Sentinel beside it. The first site is the master, and the others are its replicas.
# Usage: sentinel.sh [PROGRAM [DOWN_AFTER_MILLISECONDS]]. The defaults are valkey-server and 1000. Needs Linux.
set -eu
if [ "$(uname)" != Linux ]; then
    echo "$0 needs Linux, where all of 127.0.0.0/8 is loopback" >&2
    exit 1
fi
program=${1:-valkey-server}
down_after=${2:-1000}
own=${QUIPU_SITE#n}
master=${SERVER_PROXIES%% *}

# Prints the word with the index $1 among the other arguments.
nth() { shift $(($1 + 1)); echo "$1"; }

# The lists of ports are split into words.
# shellcheck disable=SC2086
configure_server() {
    cat <<END
port $QUIPU_PORT
bind 127.0.0.1
bind-source-addr $SOURCE_ADDRESS
replica-announce-ip 127.0.0.1
replica-announce-port $(nth "$own" $SERVER_PROXIES)
save ""
appendonly yes
repl-diskless-sync-delay 0
END
    [ "$own" = 0 ] || echo "replicaof 127.0.0.1 $master"
}

# Each Sentinel knows all processes from the start. Discovering them would take up to ten seconds.
# shellcheck disable=SC2086
configure_sentinel() {
    set -- $SERVER_PROXIES
    cat <<END
port $SENTINEL_PORT
bind 127.0.0.1
bind-source-addr $SOURCE_ADDRESS
sentinel myid $(printf %040d "$own")
sentinel announce-ip 127.0.0.1
sentinel announce-port $(nth "$own" $SENTINEL_PROXIES)
sentinel monitor mymaster 127.0.0.1 $master $(($# / 2 + 1))
sentinel down-after-milliseconds mymaster $down_after
sentinel failover-timeout mymaster $((2 * down_after))
END
    site=0
    for sentinel in $SENTINEL_PROXIES; do
        [ $site = 0 ] || echo "sentinel known-replica mymaster 127.0.0.1 $(nth $site "$@")"
        [ $site = "$own" ] || echo "sentinel known-sentinel mymaster 127.0.0.1 $sentinel $(printf %040d $site)"
        site=$((site + 1))
    done
}

# Both processes write their role into these files, so a restart must keep them.
[ -f "$QUIPU_DATA/server.conf" ] || configure_server >"$QUIPU_DATA/server.conf"
[ -f "$QUIPU_DATA/sentinel.conf" ] || configure_sentinel >"$QUIPU_DATA/sentinel.conf"
"$program" "$QUIPU_DATA/sentinel.conf" --sentinel --dir "$QUIPU_DATA" &
exec "$program" "$QUIPU_DATA/server.conf" --dir "$QUIPU_DATA"
