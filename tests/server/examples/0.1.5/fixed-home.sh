quipu serve --site paris --port 7001 --data ./paris & ready 7001
quipu serve --site tokyo --port 7002 --data ./tokyo --peer 127.0.0.1:7001 & tokyo=$!
quipu serve --site oslo --port 7003 --data ./oslo --peer 127.0.0.1:7001 & oslo=$!
for port in 7002 7003; do await '[0-9]+' redis-cli -p $port INCR joined; done

# server/homes.md
quipu home tokyo --server 127.0.0.1:7001                    # prints …tokyo…
quipu home tokyo --prefix ids: --server 127.0.0.1:7001      # prints …tokyo…
kill $tokyo; wait $tokyo
quipu home oslo --force --server 127.0.0.1:7003             # prints …oslo…

# server/durability.md
quipu repair tokyo

# server/monitoring.md
await '.*tokyo.*' quipu doctor --server 127.0.0.1:7001
kill $oslo; wait $oslo
quipu forget oslo --server 127.0.0.1:7001                   # prints …oslo…
