//! The composed causal types: their behaviour, the result of every order of concurrent changes, and rejected
//! inputs.

mod cart;
mod closures;
mod decrement;
mod document;
mod evolution;
mod flags;
mod lists;
mod nested;
mod or_map;
mod orders;
mod pn_counter_map;
mod resettable_counter;
mod retire;
mod structs;

/// All permutations of the numbers below `n`.
fn permutations(n: usize) -> Vec<Vec<usize>> {
    if n == 0 {
        return vec![vec![]];
    }
    let insert = |order: &Vec<usize>, at: usize| {
        let mut longer = order.clone();
        longer.insert(at, n - 1);
        longer
    };
    let shorter = permutations(n - 1);
    shorter
        .iter()
        .flat_map(|order| (0..n).map(move |at| insert(order, at)))
        .collect()
}

/// Checks that a state is unchanged after encoding and decoding, as JSON and as bytes.
fn assert_round_trips<S>(state: &quipu_crdt::Causal<S>)
where
    S: quipu_crdt::DotStore + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
    let text = serde_json::to_string(state).expect("serialises");
    assert_eq!(
        &serde_json::from_str::<quipu_crdt::Causal<S>>(&text).expect("comes back"),
        state
    );
    let bytes = postcard::to_allocvec(state).expect("serialises");
    assert_eq!(
        &postcard::from_bytes::<quipu_crdt::Causal<S>>(&bytes).expect("comes back"),
        state
    );
}
