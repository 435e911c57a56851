# server/README.md
cat > sites.conf <<END
peer 127.0.0.1:7001 127.0.0.1:7002 127.0.0.1:7003
failover yes
consistency strong likes:=local cart:=local
END
quipu serve sites.conf --site paris --port 7001 --data ./paris & paris=$!
quipu serve sites.conf --site tokyo --port 7002 --data ./tokyo & tokyo=$!
quipu serve sites.conf --site oslo  --port 7003 --data ./oslo  & oslo=$!
healthy() { for port in 7001 7002 7003; do await home_spare_voters:1 redis-cli -p $port INFO; ready $port; done; }
healthy
quipu members --server 127.0.0.1:7001                 # prints …tokyo…
redis-cli -p 7002 INCR likes:42                       # prints 1
kill -STOP $tokyo
redis-cli -p 7001 INCR likes:42
redis-cli -p 7003 INCR likes:42
kill -CONT $tokyo
await 3 redis-cli -p 7002 GET likes:42
await 3 redis-cli -p 7003 GET likes:42
healthy
quipu backup backups/first --data ./oslo
quipu restore backups/first --data ./trial --new-cluster
quipu serve --port 7009 --data ./trial & trial=$!; ready 7009
redis-cli -p 7009 GET likes:42                        # prints 3
kill $trial

# server/consistency.md
quipu home --server 127.0.0.1:7001 --prefix cart:paid: --mode strong
redis-cli -p 7001 SET cart:8 lamp                     # prints OK
token=$(redis-cli -p 7001 QUIPU.TOKEN)
await OK redis-cli -p 7002 QUIPU.READ-AFTER "$token" 1000
redis-cli -p 7002 GET cart:8                          # prints lamp

# server/counting.md
quipu home --server 127.0.0.1:7001 --prefix tickets: --mode decisions
redis-cli -p 7001 QUIPU.STOCK ADD tickets:42 300                # prints 300
redis-cli -p 7001 QUIPU.STOCK GIVE tickets:42 100 tokyo         # prints 200
await 1 redis-cli -p 7002 EXISTS tickets:42
redis-cli -p 7002 QUIPU.STOCK TAKE tickets:42 2 ID order:7      # prints 298

# server/procedures.md
quipu reclaim --server 127.0.0.1:7001

# server/locks.md
printf '%s\n' MULTI 'SET lock:report me NX PX 30000' 'QUIPU.FENCE lock:report' EXEC | redis-cli -p 7001 --no-raw    # prints …1) OK 2) (integer) …
redis-cli -p 7001 LPUSH jobs mail-7                   # prints 1
redis-cli -p 7002 BLMOVE jobs working RIGHT LEFT 5    # prints mail-7
redis-cli -p 7002 LREM working 1 mail-7               # prints 1
quipu home paris --server 127.0.0.1:7002
redis-cli -p 7002 SET lock tokyo NX PX 60000          # prints OK
kill -9 $paris; exits 137 wait $paris
await '' redis-cli -p 7003 SET lock oslo NX PX 60000
await tokyo redis-cli -p 7003 GET lock
quipu serve sites.conf --site paris --port 7001 --data ./paris & paris=$!; healthy

# reference/homes.md
quipu serve --site rome --port 7004 --data ./rome --peer 127.0.0.1:7001 --witness &
await '.*rome.*' quipu members --server 127.0.0.1:7001
