# server/procedures.md
openssl rand -hex 32 > secrets
cat > sites.conf <<END
peer 127.0.0.1:7001 127.0.0.1:7002 127.0.0.1:7003
secret-file secrets
failover yes
consistency strong likes:=local
END
start() { quipu serve sites.conf --site $1 --port $2 --data $1 & echo $! > $1.pid; }
stop() { kill $(cat $1.pid); wait $(cat $1.pid); }
healthy() { until redis-cli -p $1 INFO | grep -q home_spare_voters:1 && redis-cli -e -p $1 DBSIZE; do sleep 0.2; done; }

start paris 7001; start tokyo 7002; start oslo 7003
healthy 7001; healthy 7002; healthy 7003
redis-cli -p 7001 INCR orders     # prints 1
start lima 7004; healthy 7004
redis-cli -p 7004 GET orders      # prints 1
stop lima
quipu forget lima --server 127.0.0.1:7001
stop oslo; rm -r oslo             # the disk is lost
start oslo 7003; healthy 7003
redis-cli -p 7003 GET orders      # prints 1
stop oslo; mv oslo old-disk
quipu restore old-disk --data oslo --moved
rm -r old-disk
start oslo 7003; healthy 7003
quipu backup backups/monday --data tokyo
quipu backup --verify backups/monday
redis-cli -p 7001 INCR orders     # prints 2
stop tokyo; mv tokyo tokyo-damaged
quipu restore backups/monday --data tokyo
start tokyo 7002; healthy 7002
redis-cli -p 7002 GET orders      # prints 2
redis-cli -p 7001 FLUSHALL        # the mistake
for site in paris tokyo oslo; do stop $site; mv $site $site-old; done
quipu restore backups/monday --data tokyo --new-cluster
start tokyo 7002; start paris 7001; start oslo 7003
healthy 7001; healthy 7002; healthy 7003
redis-cli -p 7001 GET orders      # prints 1
quipu reclaim --server 127.0.0.1:7001
old=$(cat secrets) new=$(openssl rand -hex 32)
printf '%s\n' $old $new > secrets; sleep 2      # 1. accept the new secret
printf '%s\n' $new $old > secrets; sleep 2      # 2. use it
printf '%s\n' $new > secrets; sleep 2           # 3. refuse the old one
for port in 7001 7002 7003; do redis-cli -p $port INFO safety; done | grep secret_ids | uniq | grep -c .     # prints 1
disk() { until redis-cli -p $1 INFO persistence | grep -E "disk_status:($2)"; do sleep 0.2; done; }
redis-cli -p 7001 INCR likes:old
redis-cli -p 7001 CONFIG SET disk-reserve 100000000gb; disk 7001 full
redis-cli -p 7001 INCR likes:new | grep MISCONF
redis-cli -p 7001 DEL likes:old       # prints 1
redis-cli -p 7001 CONFIG SET disk-reserve auto; disk 7001 'ok|low'      # stands for a larger disk
redis-cli -p 7001 INCR likes:new      # prints 1
stop paris; stop tokyo; stop oslo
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
