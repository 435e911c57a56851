//! `cart`: carts that lose additions, keep removed lines, or send wrong replies.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_harness::history::Workload;
use quipu_node::nodes::BuiltIn;
use quipu_node::{ChangeKind, Cx, Reply, Request, Value};

use crate::verdicts::case::{Case, assert_verdicts};
use crate::verdicts::central::central;
use crate::verdicts::node::map_requests_and_replies;
use crate::verdicts::store::{
    Store, change_reply, high_latency, replicated, replicated_lazily, single_node, under_faults,
    unreplicated, with_kills,
};

const INCOMPLETE: &str = "a removal or replacement was incomplete";
const RESURRECTED: &str = "a removed line came back, or counts twice";
const MISSES_OWN_CHANGES: &str = "a read does not match its own node's acknowledged changes";

#[test]
#[ignore = "slow: many seeds"]
fn nodes_get_their_verdicts() {
    let cases = [
        wrong_additions(),
        losing_lines(),
        wrong_removals(),
        unknown(),
        right(),
    ];
    assert_verdicts(
        Workload::Cart,
        &cases.into_iter().flatten().collect::<Vec<_>>(),
    );
}

/// A correct cart. Each `add_item` and each `set_quantity` is an entry of the `Store`. Of concurrently set quantities,
/// the largest counts.
fn cart(store: &mut Store, request: &Request) -> Reply {
    match request {
        Request::AddItem { product, quantity } => change_reply(
            ChangeKind::AddItem,
            &[add(store, "added", product, *quantity)],
            &[],
        ),
        Request::SetQuantity { product, quantity } => {
            let replaced = store.remove(|entry| is_of(entry, product));
            change_reply(
                ChangeKind::SetQuantity,
                &[add(store, "set", product, *quantity)],
                &replaced,
            )
        }
        Request::RemoveItem(product) => change_reply(
            ChangeKind::RemoveItem,
            &[],
            &store.remove(|entry| is_of(entry, product)),
        ),
        Request::Checkout => change_reply(ChangeKind::Checkout, &[], &store.remove(|_| true)),
        Request::Read => lines(store, u64::max),
        other => Reply::not_served(other),
    }
}

fn add(store: &mut Store, how: &str, product: &Arc<str>, quantity: u64) -> Arc<str> {
    let product = ("product", Value::Text(Arc::clone(product)));
    store.create(Value::map([
        ("how", Value::from(how)),
        product,
        ("quantity", Value::from(quantity)),
    ]))
}

fn is_of(entry: &Value, product: &Arc<str>) -> bool {
    self::product(entry) == &**product
}

fn product(entry: &Value) -> &str {
    entry
        .get("product")
        .and_then(Value::as_text)
        .unwrap_or_default()
}

fn quantity(entry: &Value) -> u64 {
    entry
        .get("quantity")
        .and_then(Value::as_int)
        .and_then(|int| u64::try_from(int).ok())
        .unwrap_or(0)
}

/// The lines of the cart, including those of quantity 0. `both` combines two set quantities.
fn lines(store: &Store, both: fn(u64, u64) -> u64) -> Reply {
    let mut lines: BTreeMap<Arc<str>, (u64, u64)> = BTreeMap::new();
    for entry in store.live.values() {
        let (added, set) = lines.entry(product(entry).into()).or_default();
        match entry.get("how").and_then(Value::as_text) {
            Some("set") => *set = both(*set, quantity(entry)),
            _ => *added += quantity(entry),
        }
    }

    Reply::Lines(Arc::new(
        lines
            .into_iter()
            .map(|(product, (added, set))| (product, added + set))
            .collect(),
    ))
}

fn wrong_additions() -> Vec<Case> {
    vec![
        Case::wrong(
            "adds by reading and setting",
            RESURRECTED,
            replicated(|store, request| match request {
                Request::AddItem {
                    product,
                    quantity: more,
                } => {
                    let Reply::Lines(seen) = lines(store, u64::max) else {
                        unreachable!("it gives lines")
                    };

                    let sum = seen.get(product).unwrap_or(&0) + more;
                    let replaced = store.remove(|entry| is_of(entry, product));
                    change_reply(
                        ChangeKind::AddItem,
                        &[add(store, "set", product, sum)],
                        &replaced,
                    )
                }
                _ => cart(store, request),
            }),
        )
        .with(high_latency),
        Case::wrong(
            "adds up what was set at the same time",
            RESURRECTED,
            replicated(|store, request| match request {
                Request::Read => lines(store, |one, other| one + other),
                _ => cart(store, request),
            }),
        )
        .with(high_latency),
        Case::wrong(
            "shows the largest addition instead of their sum",
            MISSES_OWN_CHANGES,
            replicated(|store, request| match request {
                Request::Read => {
                    let mut lines: BTreeMap<Arc<str>, u64> = BTreeMap::new();
                    for entry in store.live.values() {
                        let line = lines.entry(product(entry).into()).or_default();
                        *line = quantity(entry).max(*line);
                    }
                    Reply::Lines(Arc::new(lines))
                }
                _ => cart(store, request),
            }),
        )
        .with(|options| options.strict = true),
        Case::wrong(
            "sets a quantity by adding the difference",
            MISSES_OWN_CHANGES,
            replicated(|store, request| match request {
                Request::SetQuantity { product, quantity } => {
                    let Reply::Lines(seen) = lines(store, u64::max) else {
                        unreachable!("it gives lines")
                    };

                    let more = quantity.saturating_sub(*seen.get(product).unwrap_or(&0));
                    if more == 0 {
                        return cart(store, request);
                    }

                    let replaced = store.names_where(|entry| is_of(entry, product));
                    change_reply(
                        ChangeKind::SetQuantity,
                        &[add(store, "added", product, more)],
                        &replaced,
                    )
                }
                _ => cart(store, request),
            }),
        )
        .with(|options| {
            high_latency(options);
            options.strict = true;
        }),
    ]
}

fn losing_lines() -> Vec<Case> {
    vec![
        Case::wrong(
            "stores nothing",
            "does not name the new change",
            replicated(|store, request| match request {
                Request::AddItem { .. } => change_reply(ChangeKind::AddItem, &[], &[]),
                _ => cart(store, request),
            }),
        ),
        Case::wrong(
            "keeps everything to itself",
            "final reads differ",
            unreplicated(cart),
        ),
        Case::wrong(
            "forgets what it has acknowledged when it is killed",
            MISSES_OWN_CHANGES,
            replicated_lazily(cart),
        )
        .with(|options| {
            with_kills(options);
            options.strict = true;
        }),
    ]
}

fn wrong_removals() -> Vec<Case> {
    vec![
        Case::wrong(
            "removes nothing, and says so",
            INCOMPLETE,
            replicated(|store, request| match request {
                Request::RemoveItem(_) => change_reply(ChangeKind::RemoveItem, &[], &[]),
                _ => cart(store, request),
            }),
        ),
        Case::wrong(
            "removes nothing, and says otherwise",
            RESURRECTED,
            replicated(|store, request| match request {
                Request::RemoveItem(product) => change_reply(
                    ChangeKind::RemoveItem,
                    &[],
                    &store.names_where(|entry| is_of(entry, product)),
                ),
                _ => cart(store, request),
            }),
        ),
        Case::wrong(
            "removes a product at its own node only",
            RESURRECTED,
            replicated(|store, request| match request {
                Request::RemoveItem(product) => {
                    let removed = store.names_where(|entry| is_of(entry, product));
                    for name in &removed {
                        store.live.remove(name);
                    }
                    change_reply(ChangeKind::RemoveItem, &[], &removed)
                }
                _ => cart(store, request),
            }),
        ),
        Case::wrong(
            "keeps single pieces at a checkout",
            INCOMPLETE,
            replicated(|store, request| match request {
                Request::Checkout => change_reply(
                    ChangeKind::Checkout,
                    &[],
                    &store.remove(|entry| quantity(entry) > 1),
                ),
                _ => cart(store, request),
            }),
        ),
        Case::wrong(
            "removes all products instead of one",
            "cannot have been present",
            replicated(|store, request| match request {
                Request::RemoveItem(_) => {
                    change_reply(ChangeKind::RemoveItem, &[], &store.remove(|_| true))
                }
                _ => cart(store, request),
            }),
        ),
    ]
}

fn unknown() -> Vec<Case> {
    vec![
        Case::unknown(
            "gives no answer to its second checkout, refuses later ones, and shows an empty cart ever after",
            "inconclusive",
            map_requests_and_replies(BuiltIn::Cart, refuse_later_checkouts, show_empty),
        )
        .with(single_node),
    ]
}

/// After the second checkout, replaces checkouts by a request that no cart serves.
fn refuse_later_checkouts(checkouts: &mut u32, _: &Cx<'_>, request: Request) -> Request {
    if *checkouts == 2 && request == Request::Checkout {
        Request::Generate
    } else {
        request
    }
}

/// Counts the checkouts, and drops the reply to the second one. From then on, reads show an empty cart.
fn show_empty(checkouts: &mut u32, _: &Cx<'_>, reply: Reply) -> Option<Reply> {
    match &reply {
        Reply::Changed(change) if change.kind == ChangeKind::Checkout => {
            *checkouts += 1;
            (*checkouts < 2).then_some(reply)
        }
        Reply::Lines(_) if *checkouts == 2 => Some(Reply::Lines(Arc::default())),
        _ => Some(reply),
    }
}

fn right() -> Vec<Case> {
    vec![
        Case::right("shows lines of quantity 0", replicated(cart)),
        Case::right("lets the first node do all the work", central(cart)).with(under_faults),
        Case::right(
            "puts its additions to a product together",
            replicated(|store, request| match request {
                Request::AddItem {
                    product,
                    quantity: more,
                } => {
                    let own = format!("{}.", store.me);
                    let mut own_additions = store.live.clone();
                    own_additions.retain(|name, entry| {
                        let is_added = entry.get("how") == Some(&Value::from("added"));
                        name.starts_with(&own) && is_added && is_of(entry, product)
                    });

                    let names: Vec<_> = own_additions.keys().cloned().collect();
                    store.remove_names(&names);
                    let sum = more + own_additions.values().map(quantity).sum::<u64>();
                    change_reply(
                        ChangeKind::AddItem,
                        &[add(store, "added", product, sum)],
                        &names,
                    )
                }
                _ => cart(store, request),
            }),
        ),
    ]
}
