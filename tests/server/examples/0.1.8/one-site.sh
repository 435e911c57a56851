# server/README.md
quipu serve --port 7000 & server=$!; ready 7000
redis-cli -p 7000 INCR likes:42                           # prints 1
kill $server; wait $server
