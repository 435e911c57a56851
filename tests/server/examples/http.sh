# reference/http.md
quipu serve --http 8080 & server=$!; ready 6379
curl -d '{"by": 5}' localhost:8080/v1/counters/likes:42                        # prints {"value":5}
curl -X PUT localhost:8080/v1/sets/cart:ada/apple
curl localhost:8080/v1/sets/cart:ada                                           # prints {"members":["apple"]}
curl -d '["INCR", "x"]' localhost:8080/v1/commands                             # prints {"result":1}
curl -X POST -H 'Idempotency-Key: 5f3c9d' localhost:8080/v1/counters/likes:43  # prints {"value":1}
curl -X POST -H 'Idempotency-Key: 5f3c9d' localhost:8080/v1/counters/likes:43  # prints {"value":1}
curl -N 'localhost:8080/v1/events?key=likes:42&prefix=cart:' > events &
await 2 grep -c '"key"' events
grep likes:42 events    # prints data: {"key":"likes:42","type":"string","value":"5"}
grep cart:ada events    # prints data: {"key":"cart:ada","type":"set","value":["apple"]}
kill $server; wait $server; rm -r quipu-data

export QUIPU_TOKEN_SECRET=$(openssl rand -hex 32)
quipu serve --http 8080 & server=$!; ready 6379
token=$(quipu token --user ada --read 'public:*' --write 'likes:*' --write list:ada)
curl -X POST -H "Authorization: Bearer $token" localhost:8080/v1/counters/likes:42    # prints {"value":1}
curl -d '{"delta": "AQQBBG1pbGs="}' "localhost:8080/v1/states/list:ada?token=$token"  # prints {"news":true,"generation":"…"}
redis-cli QUIPU.STATE GET list:ada                                                    # prints ["milk"]
