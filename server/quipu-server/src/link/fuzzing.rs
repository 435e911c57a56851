//! Arbitrary bytes as signals, for the fuzz target `link`.

use super::chunks::Chunks;
use crate::net::signal::Signal;
use crate::pubsub::missed::Missed;

/// Longer messages are left out, because their first chunk reserves their whole length.
const MAX_LENGTH: u64 = 1 << 16;

/// Handles bytes as a sequence of signals, each without the first byte that marks it as a signal. Panics if an
/// invariant does not hold.
pub(crate) fn feed_signals(mut bytes: &[u8]) {
    let mut chunks = Chunks::default();
    let mut missed = Missed::default();

    while let Ok((signal, rest)) = postcard::take_from_bytes::<Signal<'_>>(bytes) {
        bytes = rest;
        let encoded = signal.encode();
        assert_eq!(Signal::decode(&encoded).as_ref(), Some(&signal));

        missed.record_undelivered(&encoded, 0);
        match signal {
            Signal::Chunk {
                class,
                offset,
                length,
                bytes,
            } if length <= MAX_LENGTH => match chunks.add(class, offset, length, bytes) {
                Ok(Some(message)) => assert_eq!(message.len() as u64, length),
                Ok(None) => {}
                Err(_) => chunks.interrupt(),
            },
            _ => {}
        }
    }

    assert!(
        missed
            .take(|| 0)
            .is_none_or(|signal| Signal::decode(&signal).is_some())
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn random_signals_keep_the_invariants() {
        for seed in 0..2000 {
            let mut rng = fastrand::Rng::with_seed(seed);
            // Small numbers are valid kinds, classes and lengths.
            let bytes: Vec<u8> = (0..200).map(|_| rng.u8(..4)).collect();
            assert!(
                std::panic::catch_unwind(|| feed_signals(&bytes)).is_ok(),
                "seed {seed}"
            );
        }
    }
}
