# harness/challenges.md
quipu new 4 --lang python counter
exits 1 quipu check counter

# harness/nodes.md
ln -s "$CHECKOUT/examples" examples
quipu test -w g-counter --rate 10 --nemesis partition --seed 1 --virtual --bin examples/nodes/gossip_counter.py    # prints …Everything looks good…
