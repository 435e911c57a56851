//! `bounded-counter`: stocks that sell more than there is, lose stock, or do not sell.
//!
//! To make a node refuse a request, a case replaces it by `Request::Checkout`, which no counter serves.

use quipu_harness::history::Workload;
use quipu_node::nodes::{BuiltIn, Safeguard, Settings};
use quipu_node::{ErrorKind, Reply, Request};

use crate::verdicts::case::{Case, assert_verdicts};
use crate::verdicts::log::{every_peer, replicate, sum};
use crate::verdicts::node::{map_replies, map_requests, node};

#[test]
#[ignore = "slow: many seeds"]
fn nodes_get_their_verdicts() {
    assert_verdicts(
        Workload::BoundedCounter,
        &[wrong_sales(), wrong_stocks(), right()]
            .into_iter()
            .flatten()
            .collect::<Vec<_>>(),
    );
}

fn wrong_sales() -> Vec<Case> {
    let unguarded = Settings {
        without: Some(Safeguard::Escrow),
        ..Settings::default()
    };

    vec![
        Case::wrong(
            "sells what others sell at the same time",
            "more was sold",
            std::sync::Arc::new(move || BuiltIn::BoundedCounter.build(&unguarded)),
        )
        .with(|options| {
            options.rate = 100.0;
            options.time_limit = 20;
            options.latency = 200;
        }),
        Case::wrong(
            "sells without looking",
            "more was sold",
            node(|log, cx, event| replicate(log, cx, event, every_peer, sum)),
        ),
        Case::wrong(
            "never sells anything",
            "buyers were refused",
            map_requests(BuiltIn::BoundedCounter, |(), _, request| match request {
                Request::Add(delta) if delta < 0 => Request::Checkout,
                other => other,
            }),
        ),
        Case::wrong(
            "sells the first five pieces only",
            "buyers were refused",
            map_requests(
                BuiltIn::BoundedCounter,
                |sales: &mut u64, _, request| match request {
                    Request::Add(delta) if delta < 0 => {
                        *sales += 1;
                        if *sales > 5 {
                            Request::Checkout
                        } else {
                            request
                        }
                    }
                    other => other,
                },
            ),
        ),
        Case::wrong(
            "sells single pieces only",
            "buyers were refused",
            map_requests(BuiltIn::BoundedCounter, |(), _, request| match request {
                Request::Add(delta) if delta < -1 => Request::Checkout,
                other => other,
            }),
        ),
        Case::wrong(
            "never sells anything at n1",
            "buyers were refused",
            map_requests(BuiltIn::BoundedCounter, |(), cx, request| match request {
                Request::Add(delta) if delta < 0 && cx.me().as_str() == "n1" => Request::Checkout,
                other => other,
            }),
        ),
    ]
}

fn wrong_stocks() -> Vec<Case> {
    vec![
        Case::wrong(
            "shows what there was before the last sale",
            "not the sum",
            map_replies(
                BuiltIn::BoundedCounter,
                |before: &mut Option<Reply>, _, reply| match reply {
                    Reply::Counter(_) => Some(before.replace(reply.clone()).unwrap_or(reply)),
                    other => Some(other),
                },
            ),
        ),
        Case::wrong_if_strict(
            "takes in one delivery and refuses the others",
            "refuses nearly all requests",
            map_requests(
                BuiltIn::BoundedCounter,
                |count: &mut u64, _, request| match request {
                    Request::Add(delta) if delta > 0 => {
                        *count += 1;
                        if *count > 1 {
                            Request::Checkout
                        } else {
                            request
                        }
                    }
                    other => other,
                },
            ),
        ),
        Case::wrong(
            "sells and leaves the pieces in stock",
            "not the sum",
            map_requests(BuiltIn::BoundedCounter, |(), _, request| match request {
                Request::Add(-1) => Request::Add(0),
                other => other,
            }),
        ),
        Case::wrong(
            "loses what comes in by tens",
            "not the sum",
            map_requests(BuiltIn::BoundedCounter, |(), _, request| match request {
                Request::Add(10) => Request::Add(0),
                other => other,
            }),
        ),
        Case::wrong(
            "refuses every tenth sale and takes the pieces",
            "not the sum",
            map_replies(BuiltIn::BoundedCounter, |count: &mut u64, _, reply| {
                *count += u64::from(reply == Reply::AddOk);
                let refused = reply == Reply::AddOk && count.is_multiple_of(10);
                Some(if refused {
                    Reply::error(ErrorKind::Abort, "sold out")
                } else {
                    reply
                })
            }),
        ),
    ]
}

fn right() -> Vec<Case> {
    vec![
        Case::right(
            "refuses every other sale",
            map_requests(
                BuiltIn::BoundedCounter,
                |sales: &mut u64, _, request| match request {
                    Request::Add(delta) if delta < 0 => {
                        *sales += 1;
                        if sales.is_multiple_of(2) {
                            Request::Checkout
                        } else {
                            request
                        }
                    }
                    other => other,
                },
            ),
        ),
        Case::right(
            "gives no answer to one change in fifty, but makes it",
            map_replies(BuiltIn::BoundedCounter, |count: &mut u64, _, reply| {
                *count += u64::from(reply == Reply::AddOk);
                (reply != Reply::AddOk || !count.is_multiple_of(50)).then_some(reply)
            }),
        ),
    ]
}
