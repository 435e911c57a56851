#!/bin/sh
# Stands in for the simulator in the tests of `cargo xtask seeds`. The name of each test says what it does.
if [ "$1" = --list ]; then
    shift 2
    printf '%s: test\n' "$@"
    exit
fi

name=$4
first=$QUIPU_FIRST_SEED
usual=10
case $name in
    fixed) exit ;;
    large) usual=30 ;;
    ignores_seed) first=1 ;;
esac

echo "test $name ... a search of $usual seeds runs $first..$((first + QUIPU_SEEDS))"
if [ "$QUIPU_SEEDS" = 0 ]; then
    exit
fi

case $name in
    violates)
        printf 'thread panicked at search.rs:1:1:\n7 an event\nseed %s (kills): a write is lost\n' "$first" >&2
        exit 101
        ;;
    panics)
        printf 'thread panicked at site.rs:2:3:\nan invariant\nseed %s (kills): a panic\n' "$first" >&2
        exit 101
        ;;
    dies) kill -KILL $$ ;;
    hangs) exec sleep 1000 ;;
esac
