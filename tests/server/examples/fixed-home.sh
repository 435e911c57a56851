quipu serve --site paris --port 7001 --data ./paris & ready 7001
quipu serve --site tokyo --port 7002 --data ./tokyo --peer 127.0.0.1:7001 & tokyo=$!
await '[0-9]+' redis-cli -p 7002 INCR joined

# reference/homes.md
quipu home tokyo --prefix ids: --server 127.0.0.1:7001      # prints …tokyo…

# server/monitoring.md
kill $tokyo; wait $tokyo
await '.*tokyo.*' quipu doctor --server 127.0.0.1:7001
