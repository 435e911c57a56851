# server/procedures.md
stop() { kill $(cat $1.pid); wait $(cat $1.pid); }
nats-server --addr 127.0.0.1 --port 7004 --jetstream --store_dir nats & echo $! > nats.pid
log=nats://127.0.0.1:7004/shop
shard() {
  quipu serve --site $1 --port $2 --data $1 --ranges 4 --hold $3 --shared-log $log & echo $! > $1.pid
  until redis-cli -p $2 INFO cluster | grep -q ranges_caught_up:$3; do sleep 0.2; done
}
shard ann 7001 0,1,2; shard bob 7002 2,3
redis-cli -c -p 7001 INCR bar; redis-cli -c -p 7002 INCR foo      # in the ranges 1 and 2
redis-cli -c -p 7002 INCR a                                       # in range 3
until redis-cli -c -p 7001 GET foo | grep -x 1; do sleep 0.2; done
quipu backup backups/ann --data ann       # lacks the range 3
quipu backup backups/bob --data bob       # lacks the ranges 0 and 1
for machine in ann bob; do stop $machine; mv $machine $machine-old; done
quipu restore backups/ann --data ann --new-cluster
quipu restore backups/bob --data bob --new-cluster --skip-ranges 0-2
log=nats://127.0.0.1:7004/shop-restored
shard ann 7001 0,1,2; shard bob 7002 2,3
redis-cli -c -p 7001 GET bar         # prints 1
redis-cli -c -p 7002 GET foo         # prints 1
redis-cli -c -p 7002 GET a           # prints 1
