# server/README.md
quipu serve --port 7000 & server=$!; ready 7000
redis-cli -p 7000 INCR likes:42                           # prints 1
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
