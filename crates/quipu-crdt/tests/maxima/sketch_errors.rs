//! Checks that the error of `HyperLogLog` matches the theory, 1.04 / sqrt(registers), at sizes from 10 to 10^8, over
//! 200 seeds.
//!
//! Up to 10^5, elements are added. Above that, this would take minutes, so registers are drawn from their
//! exact distribution instead. In a sketch of n elements, a register changes after g elements that change
//! nothing, where g is geometrically distributed with the probability that an element changes anything. The
//! register and its new value follow from the same probabilities. This is the same process without the
//! elements that change nothing; only the hash is left out.

use quipu_crdt::HyperLogLog;

const SEEDS: u64 = 200;
const REGISTERS: usize = 2048;

/// The relative errors at one size, over all seeds.
struct Errors {
    size: u64,
    errors: Vec<f64>,
}

impl Errors {
    fn at<const N: usize>(sizes: [u64; N]) -> [Self; N] {
        sizes.map(|size| Self {
            size,
            errors: Vec::new(),
        })
    }

    fn record(&mut self, sketch: &HyperLogLog) {
        self.errors.push(sketch.estimate() / self.size as f64 - 1.0);
    }

    /// Compares the errors with the theory, and returns a line for the report.
    ///
    /// Checks that the root mean square is at most that of the theory, and that the mean is close to 0. With
    /// 200 seeds, the former is known to 1 / sqrt(2 * 200) = 5 %, and the latter to 1 / sqrt(200) = 7 % of the
    /// standard error. The tolerance is three times that.
    fn assert_within_theory(&self) -> String {
        assert_eq!(self.errors.len() as u64, SEEDS);
        let mean = self.errors.iter().sum::<f64>() / SEEDS as f64;
        let square = self.errors.iter().map(|error| error * error).sum::<f64>() / SEEDS as f64;
        let theory = HyperLogLog::<11>::STANDARD_ERROR;
        assert!(
            square.sqrt() <= theory * 1.15,
            "{} elements: {}",
            self.size,
            square.sqrt()
        );
        assert!(
            mean.abs() <= theory * 0.21,
            "{} elements: bias {mean}",
            self.size
        );
        let size = self.size;
        let error = 100.0 * square.sqrt();
        let bias = 100.0 * mean;
        format!("{size:>9} elements, {SEEDS} seeds: error {error:.3} %, bias {bias:+.3} %")
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn the_error_of_added_elements_is_within_theory() {
    let mut sizes = Errors::at([10, 100, 1000, 10_000, 100_000]);
    for seed in 0..SEEDS {
        let mut sketch = HyperLogLog::default();
        let mut added = 0;
        for errors in &mut sizes {
            while added < errors.size {
                sketch.add_number(seed << 32 | added);
                added += 1;
            }
            errors.record(&sketch);
        }
    }
    for errors in &sizes {
        println!("added: {}", errors.assert_within_theory());
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn the_error_of_drawn_registers_is_within_theory() {
    let mut sizes = Errors::at([1000, 10_000, 100_000, 1_000_000, 10_000_000, 100_000_000]);
    for seed in 0..SEEDS {
        let mut drawn = SimulatedSketch::new(seed);
        for errors in &mut sizes {
            drawn.grow_to(errors.size);
            errors.record(&drawn.sketch);
        }
    }
    for errors in &sizes {
        println!("drawn: {}", errors.assert_within_theory());
    }
}

/// A sketch of random elements. Only the elements that change it are drawn.
struct SimulatedSketch {
    sketch: HyperLogLog,
    /// The registers of each rank.
    by_rank: Vec<Vec<u64>>,
    /// The probability that an element changes something, in units of `1 / UNITS`.
    chance: u128,
    /// The number of the next element that changes the sketch.
    next: u64,
    random: u64,
}

/// The bits of a hash that make the rank, and the rank if there is no 1 among them.
const BITS: usize = 64 - 11;
const FULL: usize = BITS + 1;
const UNITS: f64 = REGISTERS as f64 * (1_u64 << BITS) as f64;

impl SimulatedSketch {
    fn new(seed: u64) -> Self {
        let mut by_rank = vec![Vec::new(); FULL + 1];
        by_rank[0] = (0..REGISTERS as u64).collect();
        let chance = REGISTERS as u128 * chance(0);
        let mut drawn = Self {
            sketch: HyperLogLog::default(),
            by_rank,
            chance,
            next: 0,
            random: seed,
        };
        drawn.draw_next();
        drawn
    }

    fn grow_to(&mut self, elements: u64) {
        while self.next <= elements {
            self.raise_register();
            self.draw_next();
        }
    }

    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "positive, and a cast saturates"
    )]
    fn draw_next(&mut self) {
        let chance = self.chance as f64 / UNITS;
        // Above 0, at most 1.
        let uniform = ((self.bits() >> 11) + 1) as f64 / (1_u64 << 53) as f64;
        let unchanged = if chance < 1.0 {
            (libm::log(uniform) / libm::log1p(-chance)).floor()
        } else {
            0.0
        };
        self.next = self.next.saturating_add(1).saturating_add(unchanged as u64);
    }

    /// Draws the register that changes and its new rank, and adds a hash with that effect to the sketch.
    fn raise_register(&mut self) {
        let mut point = (u128::from(self.bits()) * self.chance) >> 64;
        let mut from = 0;
        while point >= self.by_rank[from].len() as u128 * chance(from) {
            point -= self.by_rank[from].len() as u128 * chance(from);
            from += 1;
        }
        let position = usize::try_from(self.bits() % self.by_rank[from].len() as u64)
            .expect("below the length");
        let register = self.by_rank[from].swap_remove(position);
        let rank = (from + 1 + self.bits().trailing_zeros() as usize).min(FULL);
        self.by_rank[rank].push(register);
        self.chance -= chance(from) - chance(rank);
        self.sketch.add_hash(register << BITS | (1 << BITS) >> rank);
    }

    /// Returns 64 random bits, by `SplitMix64`.
    fn bits(&mut self) -> u64 {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.random;
        mixed = (mixed ^ mixed >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ mixed >> 31
    }
}

/// The probability that an element raises a register of this rank, in units of 2^-BITS.
fn chance(rank: usize) -> u128 {
    if rank == FULL { 0 } else { 1 << (BITS - rank) }
}

#[test]
fn the_smallest_and_the_largest_precision_estimate_within_theory_as_well() {
    fn root_of_mean_square<const P: u8>(seeds: u64, size: u64) -> f64 {
        let square = (0..seeds).map(|seed| {
            let mut sketch = HyperLogLog::<P>::default();
            (0..size).for_each(|element| {
                sketch.add_number(seed << 32 | element);
            });
            (sketch.estimate() / size as f64 - 1.0).powi(2)
        });
        (square.sum::<f64>() / seeds as f64).sqrt()
    }

    let smallest = root_of_mean_square::<4>(1000, 1000);
    let largest = root_of_mean_square::<18>(5, 300_000);
    println!(
        "precision 4: error {:.2} %; precision 18: {:.3} %",
        100.0 * smallest,
        100.0 * largest
    );

    // The theory is for many registers; for 16 the error is some per cent larger.
    assert!(
        smallest < HyperLogLog::<4>::STANDARD_ERROR * 1.15,
        "{smallest}"
    );
    assert!(
        largest < HyperLogLog::<18>::STANDARD_ERROR * 1.5,
        "{largest}"
    );
}

#[test]
fn an_empty_sketch_estimates_zero_and_a_full_one_saturates() {
    let mut sketch = HyperLogLog::<4>::default();
    assert_eq!((sketch.estimate().to_bits(), sketch.value()), (0, 0));
    (0..16).for_each(|register| {
        sketch.add_hash(register << 60);
    });
    assert_eq!(
        sketch.value(),
        u64::MAX,
        "all registers are full: more than can be told"
    );
    let mut one = <HyperLogLog>::default();
    one.add(b"ann");
    assert_eq!(one.value(), 1);
}
