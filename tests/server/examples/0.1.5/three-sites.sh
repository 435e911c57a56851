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
# The manual sends 100,000 increments to each site.
(for port in 7001 7002 7003; do redis-benchmark -q -p $port -n 1000 incr likes:all & done
 kill -STOP $tokyo; sleep 2; kill -CONT $tokyo; wait)
for port in 7001 7002 7003; do await 3000 redis-cli -p $port GET likes:all; done
healthy

# server/consistency.md
redis-cli -p 7001 SET cart:8 lamp                     # prints OK
token=$(redis-cli -p 7001 QUIPU.TOKEN)
await OK redis-cli -p 7002 QUIPU.READ-AFTER "$token" 1000
redis-cli -p 7002 GET cart:8                          # prints lamp
quipu home --server 127.0.0.1:7001 --for celery,sidekiq,django
quipu home --server 127.0.0.1:7001 --prefix ids: --mode strong

# server/stock.md
quipu home --server 127.0.0.1:7001 --prefix tickets: --mode decisions
redis-cli -p 7001 QUIPU.STOCK ADD tickets:42 300                # prints 300
await 1 redis-cli -p 7002 EXISTS tickets:42
redis-cli -p 7002 QUIPU.STOCK TAKE tickets:42 2                 # prints 298
await '.*298' redis-cli -3 -p 7001 QUIPU.STOCK SHOW tickets:42
redis-cli -p 7002 QUIPU.STOCK TAKE tickets:42 2 ID order:7      # prints 296
redis-cli -p 7002 QUIPU.STOCK TAKE tickets:42 2 ID order:7      # prints 296

# server/failover.md
quipu home paris --server 127.0.0.1:7002
redis-cli -p 7002 SET lock tokyo NX PX 60000                    # prints OK
kill -9 $paris; exits 137 wait $paris
await '' redis-cli -p 7003 SET lock oslo NX PX 60000
await tokyo redis-cli -p 7003 GET lock
quipu serve sites.conf --site paris --port 7001 --data ./paris & paris=$!; healthy
quipu serve --site rome --port 7004 --data ./rome --peer 127.0.0.1:7001 --witness &
await '.*rome.*' quipu members --server 127.0.0.1:7001
