//! Decimal amounts and their replicated sum.

use std::num::NonZeroU32;

use proptest::prelude::*;
use quipu_crdt::{
    Amount, AmountCounter, AmountOverflow, Lattice, NoWeight, Overflow, ParseAmountError, Unit,
};

use crate::maxima::config;
use crate::replica;

pub(crate) enum Eur {}

impl Unit for Eur {
    const CODE: &'static str = "EUR";
    const SCALE: u8 = 2;
}

enum Yen {}

impl Unit for Yen {
    const CODE: &'static str = "JPY";
    const SCALE: u8 = 0;
}

enum Fine {}

impl Unit for Fine {
    const CODE: &'static str = "x";
    const SCALE: u8 = 38;
}

fn eur(text: &str) -> Amount<Eur> {
    text.parse().expect(text)
}

fn sum(parts: &[Amount<Eur>]) -> Result<Amount<Eur>, AmountOverflow> {
    parts
        .iter()
        .copied()
        .try_fold(Amount::default(), Amount::checked_add)
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn text_round_trips(minor in any::<i128>()) {
        prop_assert_eq!(eur(&Amount::<Eur>::from_minor(minor).to_string()).minor(), minor);
        prop_assert_eq!(Amount::<Yen>::from_minor(minor).to_string().parse(), Ok(Amount::<Yen>::from_minor(minor)));
        prop_assert_eq!(Amount::<Fine>::from_minor(minor).to_string().parse(), Ok(Amount::<Fine>::from_minor(minor)));
    }

    #[test]
    fn no_text_panics(text in "[-+0-9. EUR]{0,60}") {
        if let Ok(amount) = text.parse::<Amount<Eur>>() {
            prop_assert_eq!(eur(&amount.to_string()), amount);
        }
    }

    #[test]
    fn equal_parts_add_up_and_differ_by_one_at_most(minor in any::<i128>(), parts in 1..200_u32) {
        let amount = Amount::<Eur>::from_minor(minor);
        let parts: Vec<_> = amount.split(NonZeroU32::new(parts).expect("above zero")).collect();
        prop_assert_eq!(sum(&parts), Ok(amount));
        let min = parts.iter().min().expect("one");
        let max = parts.iter().max().expect("one");
        prop_assert!(max.minor() - min.minor() <= 1);
    }

    /// Each part is its exact share, rounded down or up. Negating the amount negates each part.
    #[test]
    fn parts_by_ratio_add_up_and_are_within_one_of_their_share(
        minor in -1_000_000..1_000_000_i128,
        weights in proptest::collection::vec(0..1000_u32, 1..20),
    ) {
        let amount = Amount::<Eur>::from_minor(minor);
        let total: i128 = weights.iter().map(|weight| i128::from(*weight)).sum();
        let Ok(parts) = amount.split_by_ratio(&weights) else {
            prop_assert_eq!(total, 0);
            return Ok(());
        };
        prop_assert_eq!(sum(&parts), Ok(amount));
        for (part, weight) in parts.iter().zip(&weights) {
            let share = minor * i128::from(*weight);
            prop_assert!((part.minor() * total - share).abs() < total);
        }
        let mirrored = Amount::<Eur>::from_minor(-minor).split_by_ratio(&weights).expect("as above");
        prop_assert!(parts.iter().zip(&mirrored).all(|(part, mirror)| part.minor() == -mirror.minor()));
    }
}

#[test]
fn amounts_are_read_with_up_to_all_decimals_and_written_with_all() {
    for (text, minor) in [
        ("12.34", 1234),
        ("12.3", 1230),
        ("12", 1200),
        ("-0.05 EUR", -5),
        ("0", 0),
        ("007", 700),
    ] {
        assert_eq!(eur(text).minor(), minor, "{text}");
    }
    assert_eq!(eur("-0.05").to_string(), "-0.05 EUR");
    assert_eq!(eur("-0").to_string(), "0.00 EUR");
    assert_eq!(
        (eur("5 EUR "), format!("{:>12}", eur("5"))),
        (eur("5"), "    5.00 EUR".to_owned())
    );
    assert_eq!(Amount::<Yen>::from_minor(-12).to_string(), "-12 JPY");
    assert_eq!(
        Amount::<Eur>::from_minor(i128::MIN).to_string().len(),
        "-1701411834604692317316873037158841057.28 EUR".len()
    );
}

#[test]
fn parse_errors_name_the_reason() {
    for text in [
        "", "-", ".", "12.", ".5", "1e5", "1,5", "+1", " ", "EUR", "EUR 1", "1.2.3", "--1", "0x10",
        "\u{661}", "NaN", "1.-5",
    ] {
        assert_eq!(
            text.parse::<Amount<Eur>>(),
            Err(ParseAmountError::NotANumber),
            "{text:?}"
        );
    }

    for text in ["12.345", "12.340"] {
        assert_eq!(
            text.parse::<Amount<Eur>>(),
            Err(ParseAmountError::TooManyDecimals { scale: 2 })
        );
    }
    assert_eq!(
        "1.0".parse::<Amount<Yen>>(),
        Err(ParseAmountError::TooManyDecimals { scale: 0 })
    );

    for text in [
        "1",
        "1 ",
        " 1",
        "1 EUR",
        "1 EUR ",
        "1  EUR",
        "\t1.0\u{a0}EUR\n",
    ] {
        assert_eq!(
            text.parse::<Amount<Eur>>().map(Amount::minor),
            Ok(100),
            "{text:?}"
        );
    }

    for text in ["1 USD", "1.234 USD", "1 eur", "1 EUR USD"] {
        assert_eq!(
            text.parse::<Amount<Eur>>(),
            Err(ParseAmountError::OtherUnit { expected: "EUR" }),
            "{text:?}"
        );
    }

    let largest = i128::MAX.to_string();
    let smallest = i128::MIN.to_string();
    assert_eq!(
        largest.parse::<Amount<Yen>>().map(Amount::minor),
        Ok(i128::MAX)
    );
    assert_eq!(
        smallest.parse::<Amount<Yen>>().map(Amount::minor),
        Ok(i128::MIN)
    );

    for text in [
        format!("{largest}0"),
        "170141183460469231731687303715884105728".into(),
        largest.clone() + ".5",
    ] {
        let error = text.parse::<Amount<Eur>>().expect_err("too large");
        assert_eq!(error, ParseAmountError::OutOfRange, "{text}");
    }
    assert_eq!(
        "2".parse::<Amount<Fine>>(),
        Err(ParseAmountError::OutOfRange)
    );
}

#[test]
fn arithmetic_that_does_not_fit_is_an_error() {
    let largest = Amount::<Eur>::from_minor(i128::MAX);
    let smallest = Amount::<Eur>::from_minor(i128::MIN);
    assert_eq!(largest.checked_add(eur("0.01")), Err(AmountOverflow));
    assert_eq!(smallest.checked_sub(eur("0.01")), Err(AmountOverflow));
    assert_eq!(smallest.checked_mul(-1), Err(AmountOverflow));
    assert_eq!(largest.checked_add(smallest).map(Amount::minor), Ok(-1));
    assert_eq!(eur("19.99").checked_mul(3), Ok(eur("59.97")));
}

#[test]
fn splits_use_the_largest_remainder_method() {
    let minor = |parts: Vec<Amount<Eur>>| parts.into_iter().map(Amount::minor).collect::<Vec<_>>();
    let three = NonZeroU32::new(3).expect("above zero");
    assert_eq!(minor(eur("-0.05").split(three).collect()), [-2, -2, -1]);
    assert_eq!(minor(eur("0.01").split(three).collect()), [1, 0, 0]);

    // The shares are 1.25, 3.75 and 5. The rest goes to the second part.
    assert_eq!(
        minor(eur("0.10").split_by_ratio(&[1, 3, 4]).expect("weights")),
        [1, 4, 5]
    );

    // The shares are 2.5 and 2.5. The remainders are equal, so the earlier part gets the rest. A part of
    // weight zero gets nothing.
    assert_eq!(
        minor(eur("0.05").split_by_ratio(&[0, 1, 0, 1]).expect("weights")),
        [0, 3, 0, 2]
    );

    assert_eq!(eur("1").split_by_ratio(&[]), Err(NoWeight));
    assert_eq!(eur("1").split_by_ratio(&[0, 0]), Err(NoWeight));

    for extreme in [i128::MIN, i128::MAX] {
        let amount = Amount::<Eur>::from_minor(extreme);
        assert_eq!(
            minor(amount.split_by_ratio(&[7]).expect("a weight")),
            [extreme]
        );
        let parts = amount
            .split_by_ratio(&[u32::MAX, 1, u32::MAX])
            .expect("weights");
        assert_eq!(sum(&parts), Ok(amount));
    }
}

#[test]
fn an_amount_that_does_not_fit_a_slot_is_an_error_and_changes_nothing() {
    let n0 = replica("n0");
    let mut sum = AmountCounter::<Eur>::default();
    assert_eq!(
        sum.add(n0, Amount::from_minor(i128::from(u64::MAX) + 1)),
        Err(Overflow)
    );
    assert!(sum.is_bottom());
    sum.add(n0, Amount::from_minor(u64::MAX.into()))
        .expect("fits exactly");
    let full = sum.clone();
    assert_eq!(sum.add(n0, eur("0.01")), Err(Overflow));
    assert_eq!(sum, full);
    sum.add(n0, Amount::from_minor(-i128::from(u64::MAX)))
        .expect("the other direction is empty");
    assert_eq!(sum.value(), Amount::default());
    assert_eq!(sum.of(n0).0.minor(), u64::MAX.into());
}

#[test]
fn states_of_another_unit_or_scale_are_refused() {
    enum Dollar {}
    impl Unit for Dollar {
        const CODE: &'static str = "USD";
        const SCALE: u8 = 2;
    }
    enum Mill {}
    impl Unit for Mill {
        const CODE: &'static str = "EUR";
        const SCALE: u8 = 3;
    }
    let mut sum = AmountCounter::<Eur>::default();
    sum.add(replica("n0"), eur("12.34")).expect("fits");
    let text = serde_json::to_string(&sum).expect("is text");
    assert_eq!(text, r#"{"unit":["EUR",2],"minor":{"n0@1":[1234,0]}}"#);
    let bytes = postcard::to_vec(&sum).expect("is bytes");
    assert_eq!(postcard::from_bytes::<AmountCounter<Eur>>(&bytes), Ok(sum));
    assert!(serde_json::from_str::<AmountCounter<Dollar>>(&text).is_err());
    assert!(serde_json::from_str::<AmountCounter<Mill>>(&text).is_err());
    assert!(postcard::from_bytes::<AmountCounter<Dollar>>(&bytes).is_err());
    assert!(postcard::from_bytes::<AmountCounter<Mill>>(&bytes).is_err());

    let text = r#""-12.30 EUR""#;
    let bytes = postcard::to_vec(&eur("-12.3")).expect("is bytes");
    assert_eq!(serde_json::to_string(&eur("-12.3")).expect("is text"), text);
    assert_eq!(
        serde_json::from_str::<Amount<Eur>>(text).expect("comes back"),
        eur("-12.3")
    );
    assert_eq!(
        postcard::from_bytes::<Amount<Eur>>(&bytes),
        Ok(eur("-12.3"))
    );
    assert!(postcard::from_bytes::<Amount<Mill>>(&bytes).is_err());
    let mut refused: Vec<&str> = vec!["12.3", "1"];
    refused.extend([
        r#""12.30""#,
        r#""12.3 EUR""#,
        r#""012.30 EUR""#,
        r#""-0.00 EUR""#,
        r#""12.300 EUR""#,
    ]);
    for text in refused {
        assert!(serde_json::from_str::<Amount<Eur>>(text).is_err(), "{text}");
    }
}
