# server/scaling.md
quipu serve --site ann --port 7200 --data ./ann & ann=$!; ready 7200
redis-cli -p 7200 QUIPU.INCRBY likes:42 1 ID click-1        # prints 1
kill $ann; wait $ann
quipu split --data ./ann --ranges 4
quipu serve --site ann --port 7200 --data ./ann --ranges 4 --cores 2 & ann=$!
await 1 redis-cli -c -p 7200 GET likes:42
redis-cli -c -p 7200 QUIPU.INCRBY likes:42 1 ID click-1     # prints 1

nats-server --addr 127.0.0.1 --port 4223 --jetstream --store_dir ./nats 2> nats.log & await '.*Server is ready' cat nats.log
log=nats://127.0.0.1:4223/shop
caught_up() { await "ranges_caught_up:$2" redis-cli -p $1 INFO cluster; }
kill $ann; wait $ann
quipu serve --site ann --port 7200 --data ./ann --ranges 4 --cores 2 --shared-log $log & ann=$!; caught_up 7200 0,1; caught_up 7201 2,3
quipu serve --site bob --port 7210 --data ./bob --ranges 4 --hold 1 --shared-log $log & bob=$!; caught_up 7210 1
quipu move 1 --server 127.0.0.1:7200 --to 127.0.0.1:7210
quipu move 3 --server 127.0.0.1:7201 --to 127.0.0.1:7210
quipu serve --site eva --port 7220 --data ./eva --ranges 4 --region asia --shared-log $log & eva=$!; caught_up 7220 0,1,2,3
await 1 redis-cli -c -p 7220 GET likes:42
kill $ann $bob $eva; wait $ann $bob $eva
quipu split --ranges 8 --shared-log $log --data ./ann --data ./bob --data ./eva

quipu serve --site lima  --port 7011 --data ./lima  --shared-log nats://127.0.0.1:4223 & await 1 redis-cli -p 7011 INCR visits
quipu serve --site cairo --port 7012 --data ./cairo --shared-log nats://127.0.0.1:4223 & await 1 redis-cli -p 7012 GET visits
quipu serve --port 7014 --data ./reader --shared-log nats://127.0.0.1:4223 --read-only & await 1 redis-cli -p 7014 GET visits
