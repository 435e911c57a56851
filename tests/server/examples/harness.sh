# README.md
quipu challenge 4 --seed 7                                       # prints …final reads  n1 1290, n2 1290, n0 1290…Challenge 4 passed.…
exits 1 quipu challenge 4 --seed 7 --node cas                    # prints …n1 read 0, but the sum should be 1…

# library/data-types.md
quipu compare advise --invariant non-negative --round-trip 80 --survive-partition    # prints …scrow…

# harness/challenges.md
quipu new 4 --lang python counter
exits 1 quipu check counter
cat > echo.py <<'END'
import json
import sys

for line in sys.stdin:
    message = json.loads(line)
    request = message["body"]
    reply = {"type": request["type"] + "_ok", "in_reply_to": request["msg_id"]}
    if request["type"] == "echo":
        reply["echo"] = request["echo"]
    print(json.dumps({"src": message["dest"], "dest": message["src"], "body": reply}), flush=True)
END
quipu challenge 1 --bin python3 -- echo.py                       # prints …Challenge 1 passed.…
quipu challenge                                                  # prints …3d…

# harness/course.md
quipu new                                                        # prints …lost-update…
quipu new lost-update --lang go; test -d lost-update-go
quipu learn                                                      # prints …or-set…
quipu learn or-set                                               # prints …tag…
quipu learn --html site; test -s site/index.html
quipu learn --html site --without-solutions

# reference/harness.md
quipu test -w txn-list-append --seed 1                           # prints …Everything looks good…
quipu analyze store/txn-list-append/latest --consistency-models serializable

# harness/counters.md, with the built-in node in place of the one in Go
exits 1 quipu explore -w g-counter --node cas --seeds 500        # prints …store/g-counter/cas-shrunk-5…
exits 1 quipu replay store/g-counter/cas-shrunk-5 --story        # prints …seq-kv…

# harness/nodes.md
ln -s "$CHECKOUT/examples" examples
quipu test -w g-counter --rate 10 --nemesis partition --seed 1 --virtual --bin examples/nodes/gossip_counter.py    # prints …Everything looks good…
