//! The composed causal types: their behaviour, the result of every order of concurrent changes, and rejected
//! inputs.

mod cart;
mod closures;
mod copies;
mod decrement;
mod document;
mod evolution;
mod flags;
mod lists;
mod nested;
mod or_map;
mod orders;
mod pn_counter_map;
mod replaced_records;
mod resettable_counter;
mod retire;
mod shipping;
mod structs;
mod values;
mod versions;

/// The seeds of a property test: `few`, or `all` if `QUIPU_EXHAUSTIVE` is 1.
#[expect(clippy::print_stdout, reason = "a failed test shows its seed")]
fn seeds(few: u64, all: u64) -> impl Iterator<Item = u64> {
    let is_exhaustive = std::env::var("QUIPU_EXHAUSTIVE").is_ok_and(|value| value == "1");
    (0..if is_exhaustive { all } else { few }).inspect(|seed| println!("seed {seed}"))
}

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
    let bytes = postcard::to_vec(state).expect("serialises");
    assert_eq!(
        &postcard::from_bytes::<quipu_crdt::Causal<S>>(&bytes).expect("comes back"),
        state
    );
}
