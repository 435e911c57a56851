//! Exponential backoff with jitter, so that clients that have collided do not retry at the same time.

use std::time::Duration;

use quipu_node::Rng;

const INITIAL_MEAN: Duration = Duration::from_micros(500);
const MAX_DOUBLINGS: u32 = 6;

/// The pauses between the attempts of one operation.
#[derive(Debug)]
pub(crate) struct Backoff<'a> {
    rng: &'a mut Rng,
    attempts: u32,
}

impl<'a> Backoff<'a> {
    pub(crate) const fn new(rng: &'a mut Rng) -> Self {
        Self { rng, attempts: 0 }
    }

    /// Draws the next pause, uniformly between 0 and twice a mean that starts at 0.5 ms and doubles up to 32 ms.
    pub(crate) fn next(&mut self) -> Duration {
        let mean = INITIAL_MEAN * (1 << self.attempts.min(MAX_DOUBLINGS));
        self.attempts += 1;
        self.rng.uniform(mean)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_to_a_bound_and_depend_only_on_the_seed() {
        let draw = || {
            let mut rng = Rng::new(3);
            let mut backoff = Backoff::new(&mut rng);
            (0..200).map(|_| backoff.next()).collect::<Vec<_>>()
        };
        let pauses = draw();
        assert_eq!(pauses, draw());
        assert!(pauses[0] < INITIAL_MEAN * 2);
        assert!(
            pauses
                .iter()
                .all(|pause| *pause < Duration::from_millis(64))
        );
        assert!(
            pauses[100..]
                .iter()
                .any(|pause| *pause > Duration::from_millis(40))
        );
    }
}
