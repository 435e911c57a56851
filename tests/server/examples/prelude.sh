# The script ends at the first failure, and its servers with it.
set -e
trap 'kill -9 $(jobs -p) || true' EXIT
trap 'exit 1' TERM

# The default port is replaced by a free one too.
export QUIPU_PORT=6379
redis-cli() { command redis-cli -p 6379 "$@"; }
curl() { command curl --silent --show-error --fail "$@"; }

# Repeats a command until a line of its output matches a pattern: `await 3 redis-cli GET likes`.
await() { until "${@:2}" 2>&1 | tr -d '\r' | grep -Ex "$1"; do sleep 0.2; done; }

# Waits until the servers on these ports run commands.
ready() { for port; do await '[0-9]+' redis-cli -p "$port" DBSIZE; done; }

# Runs a command that must end with an exit code: `exits 1 quipu doctor`.
exits() { local code=0; "${@:2}" || code=$?; test "$code" = "$1"; }

set -v
