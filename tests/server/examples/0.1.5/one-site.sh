# server/README.md
quipu serve & server=$!; ready 6379
redis-cli INCR likes:42                                   # prints 1

# server/exactly-once.md
redis-cli DEL likes:42
redis-cli QUIPU.INCRBY likes:42 1 ID 5f3c9d               # prints 1
redis-cli QUIPU.INCRBY likes:42 1 ID 5f3c9d               # prints 1
redis-cli QUIPU.WINDOW ADD views:now 1                    # prints 1
redis-cli QUIPU.WINDOW COUNT views:now LAST 300           # prints 1

# internals/scripts.md
redis-cli SET lock a
redis-cli EVAL "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0" 1 lock a    # prints 1

# server/homes.md
printf '%s\n' MULTI 'SET lock me NX PX 30000' 'QUIPU.FENCE lock' EXEC | redis-cli --no-raw    # prints OK QUEUED QUEUED 1) OK 2) (integer) …
kill $server; wait $server; rm -r quipu-data

# server/consistency.md
quipu serve --consistency strong,cart:=local,likes:=decisions & server=$!; ready 6379
kill $server; wait $server; rm -r quipu-data

# server/pubsub.md
quipu serve --notify-keyspace-events KEA --notify-remote-writes yes & server=$!; ready 6379
kill $server; wait $server

# server/security.md
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3650 -subj /CN=ca -keyout ca.key -out ca.crt
for name in paris client; do
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365 -subj /CN=$name -keyout $name.key -out $name.crt \
        -CA ca.crt -CAkey ca.key -addext basicConstraints=critical,CA:FALSE -addext subjectAltName=DNS:localhost,IP:127.0.0.1
done
quipu serve --data ./tls --port 0 --tls-port 6380 \
    --tls-cert-file paris.crt --tls-key-file paris.key --tls-ca-cert-file ca.crt & server=$!
await 0 redis-cli -p 6380 --tls --cacert ca.crt --cert client.crt --key client.key DBSIZE
quipu members --server rediss://127.0.0.1:6380 --cacert ca.crt --cert client.crt --key client.key
kill $server; wait $server

# server/migration.md
(exec -a redis-server redis-check-rdb --bind 127.0.0.1 --port 6390 --save '' --repl-diskless-sync-delay 0) &
quipu serve --port 7001 --data first & server=$!; ready 6390 7001
redis-cli -p 6390 SET visits 7
redis-cli -p 7001 REPLICAOF 127.0.0.1 6390                # prints OK
await 7 redis-cli -p 7001 GET visits
redis-cli -p 7001 REPLICAOF NO ONE                        # prints OK
redis-cli -p 7001 --rdb dump.rdb
kill $server; wait $server
quipu serve --port 7001 --data second & ready 7001
quipu import dump.rdb --server 127.0.0.1:7001
redis-cli -p 7001 GET visits                              # prints 7
