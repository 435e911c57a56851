# README.md
quipu challenge 4 --seed 7                                       # prints …final reads  n1 1290, n2 1290, n0 1290…Challenge 4 passed.…

# compare/choosing.md
quipu compare advise --invariant non-negative --round-trip 80 --survive-partition    # prints …scrow…

# harness/built-in-nodes.md
quipu demo
quipu node --help                                                # prints …cas…
exits 1 quipu explore -w txn-rw-register --node dirty-txn --consistency-models read-committed --seeds 10

# harness/challenges.md
quipu new 4 --lang rust counter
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
quipu learn --html site; test -s site/index.html
quipu learn --html site --without-solutions

# harness/histories.md
quipu test -w txn-list-append --seed 1                           # prints …Everything looks good…
quipu analyze store/txn-list-append/latest --consistency-models serializable

# harness/nodes.md
exits 1 quipu explore -w g-counter --node cas --seeds 500        # prints …store/g-counter/cas-shrunk-5…
exits 1 quipu replay store/g-counter/cas-shrunk-5 --story        # prints …seq-kv…
