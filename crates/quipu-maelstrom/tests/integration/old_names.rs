//! Programs that use the older names still compile.
#![expect(deprecated, reason = "these are the names under test")]

use quipu_maelstrom::{Coroutines, ServeOptions, Serving, Talks};

#[test]
fn old_structs_are_the_new_ones() {
    let options: ServeOptions = Serving {
        seed: Some(7),
        ..Serving::default()
    };
    let Serving { seed, .. } = options;
    assert_eq!(seed, Some(7));

    let coroutines: Coroutines<u8> = Talks::new();
    assert!(coroutines.is_empty());
}
