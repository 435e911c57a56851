//! Updates of every type, from many threads, and with faulty closures.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt::Debug;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread;

use quipu_crdt::text::{Offset, OffsetUnit, TextError};
use quipu_crdt::{
    BoundedCounter, CartState, DocumentState, GSet, Lattice, MvRegisterState, OrSetState, Overflow,
    ReplicaId, Text, Versioned, lattice, path, wire,
};
use quipu_replica::{CallError, Error, State};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tempfile::tempdir;

use crate::{Likes, like, likes, open, sync};

/// Makes changes at two replicas. They must agree with a plain join of the deltas, also after a restart.
fn check_replication<T: State + Debug, E: Debug>(
    change: impl Fn(&mut T, ReplicaId, usize) -> Result<T, E>,
) {
    let root = tempdir().unwrap();
    let replicas = ["paris", "tokyo"].map(|name| open::<T>(&root, name));
    let mut expected = T::default();
    for step in 0..12 {
        let change =
            |state: &mut T, me| change(state, me, step).inspect(|delta| expected.join(delta));
        replicas[step % 2].update(change).unwrap();
        if step % 4 == 3 {
            sync(&replicas[0], &replicas[1]);
        }
    }

    drop(replicas);
    for name in ["paris", "tokyo"] {
        assert_eq!(open(&root, name).read(T::clone).unwrap(), expected);
    }
}

#[test]
fn states_of_each_family_replicate() {
    type Mixed = (Text, DocumentState, CartState<String>, BoundedCounter);

    check_replication(|(text, document, cart, stock): &mut Mixed, me, step| {
        let delta = if step % 3 == 2 {
            (
                text.delete(me, Offset::Chars(0)..Offset::Chars(1))?,
                document.remove_item(me, &path!["title"])?,
                cart.remove(me, "tea"),
                stock.decrement(me, 1)?,
            )
        } else {
            (
                text.insert(me, Offset::Chars(0), "tea")?,
                document.set(me, &path!["title"], "tea")?,
                cart.add(me, "tea".into(), 2)?,
                stock.increment(me, 5)?,
            )
        };
        Ok::<_, Box<dyn std::error::Error>>(delta)
    });
}

#[test]
fn values_of_every_serde_form_replicate_in_a_struct() {
    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Event {
        Paid {
            #[serde(default, skip_serializing_if = "Option::is_none")]
            coupon: Option<String>,
            price: Price,
            #[serde(flatten)]
            details: Value,
        },
    }

    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    #[serde(untagged)]
    enum Price {
        Text(String),
        Cents(usize),
    }

    lattice! {
        #[derive(Debug)]
        struct Shop { last: MvRegisterState<Event>, likes: Likes, .. }
    }

    check_replication(|shop: &mut Shop, me, step| {
        let event = Event::Paid {
            coupon: (step % 2 == 0).then(|| "spring".into()),
            price: Price::Cents(step),
            details: json!({ "items": [1, -2.5, null, "tea"] }),
        };
        shop.transact(me, |shop, me| {
            shop.last.set(me, event)?;
            shop.likes.add(me, "tea".into(), 1)
        })
    });
}

#[test]
fn threads_update_while_both_sides_call() {
    let root = tempdir().unwrap();
    let (paris, tokyo) = (open(&root, "paris"), open(&root, "tokyo"));
    thread::scope(|scope| {
        for (here, there) in [(&paris, &tokyo), (&tokyo, &paris)].repeat(4) {
            scope.spawn(move || {
                for _ in 0..10 {
                    like(here, 1);
                    sync(here, there);
                }
            });
        }
    });
    assert_eq!((likes(&paris), likes(&tokyo)), (80, 80));
}

#[test]
fn an_error_a_panic_or_an_assignment_undoes_the_update() {
    let root = tempdir().unwrap();
    let paris = open::<Likes>(&root, "paris");
    let change_and = |end: fn() -> Result<Likes, Overflow>| {
        paris.update(|likes, me| {
            likes.add(me, "post".into(), 100)?;
            end()
        })
    };

    assert!(matches!(
        change_and(|| Err(Overflow)),
        Err(CallError::Closure(Overflow))
    ));
    like(&paris, 1);
    assert!(catch_unwind(AssertUnwindSafe(|| change_and(|| panic!("a bug")))).is_err());
    like(&paris, 1);
    assert!(matches!(
        paris.update(|likes, me| {
            *likes = Likes::default();
            likes.add(me, "post".into(), 100)
        }),
        Err(CallError::Replica(Error::Overwritten))
    ));
    like(&paris, 1);

    assert_eq!(likes(&paris), 3);
    drop(paris);
    assert_eq!(likes(&open(&root, "paris")), 3);
}

#[test]
fn every_change_of_a_large_state_is_stored_whatever_the_closure_returns() {
    type Mixed = (Likes, OrSetState<u32>, MvRegisterState<u32>, GSet<u32>);

    let root = tempdir().unwrap();
    let [paris, tokyo] = ["paris", "tokyo"].map(|name| open::<Mixed>(&root, name));
    for step in 0..200 {
        let change = |(likes, set, register, numbers): &mut Mixed, me| {
            match step % 5 {
                _ if step == 0 => (0..500).try_for_each(|key| set.add(me, key).map(drop))?,
                0 => drop(set.remove(me, &step)),
                1 => drop(set.add(me, step)?),
                2 => drop(register.set(me, step)?),
                3 => drop(likes.add(me, "post".into(), 1)?),
                _ => drop(numbers.add(step)),
            }
            Ok::<_, Overflow>((
                likes.clone(),
                set.clone(),
                register.clone(),
                numbers.clone(),
            ))
        };

        let replica = if step % 7 == 0 { &tokyo } else { &paris };
        let changed = replica.update(change).unwrap();
        assert_eq!(replica.read(Mixed::clone).unwrap(), changed, "{step}");
        if step % 20 == 0 {
            sync(&paris, &tokyo);
        }
    }
}

#[test]
fn only_values_that_cannot_be_read_back_are_refused() -> Result<(), Box<dyn std::error::Error>> {
    #[derive(Clone, PartialEq, Serialize, Deserialize)]
    enum Reading {
        Number(f64),
        #[serde(skip_deserializing)]
        Unreadable,
        #[serde(skip)]
        Unwritable,
    }

    let root = tempdir()?;
    let paris = open::<MvRegisterState<Reading>>(&root, "paris");
    let set = |value| paris.update(|register, me| register.set(me, value));
    set(Reading::Number(f64::NAN))?;
    assert!(matches!(
        set(Reading::Unwritable),
        Err(CallError::Replica(Error::Unwritable(_)))
    ));
    assert!(matches!(
        set(Reading::Unreadable),
        Err(CallError::Replica(Error::Unreadable(_)))
    ));

    // A boxed error of the closure converts with `?` too.
    paris.update(|register, me| Ok::<_, Box<dyn std::error::Error>>(register.clear(me)))?;
    Ok(())
}

#[test]
fn a_read_shows_values_as_they_are_stored() {
    #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
    struct Tag {
        name: char,
        #[serde(skip)]
        cached: u8,
    }

    let root = tempdir().unwrap();
    let paris = open::<GSet<Tag>>(&root, "paris");
    for cached in 1..=3 {
        let add = |tags: &mut GSet<_>, _| Ok::<_, Overflow>(tags.add(Tag { name: 'a', cached }));
        paris.update(add).unwrap();
    }
    assert_eq!(paris.read(GSet::len).unwrap(), 1);
}

lattice! {
    #[derive(Debug)]
    struct Page { body: Text, tags: GSet<u32>, drafts: BTreeMap<u8, Text>, .. }
}

lattice! {
    #[derive(Debug)]
    struct Bare { likes: Likes, .. }
}

fn edit_randomly(
    text: &mut Text,
    me: ReplicaId,
    rng: &mut fastrand::Rng,
) -> Result<Text, TextError> {
    let length = text.len(OffsetUnit::Chars);
    let start = rng.usize(..=length);
    if rng.bool() {
        text.insert(me, Offset::Chars(start), "caf\u{e9} ")
    } else {
        text.delete(
            me,
            Offset::Chars(start)..Offset::Chars(length.min(start + 3)),
        )
    }
}

#[test]
fn journals_miss_no_change_of_texts_sets_and_maps() {
    let root = tempdir().unwrap();
    let replicas = ["paris", "tokyo"].map(|name| open::<Page>(&root, name));
    let mut rng = fastrand::Rng::with_seed(1);

    for step in 0..120 {
        let at = rng.usize(..2);
        let other = replicas[1 - at].read(Page::clone).unwrap();
        let change = |page: &mut Page, me| {
            for _ in 0..3 {
                match rng.u8(..12) {
                    0 => page.join(&other),
                    1 => page.tags.extend((0..40).map(|_| rng.u32(..1000))),
                    2..4 => drop(page.tags.add(rng.u32(..1000))),
                    4..7 => drop(edit_randomly(
                        page.drafts.entry(rng.u8(..3)).or_default(),
                        me,
                        &mut rng,
                    )?),
                    _ => drop(edit_randomly(&mut page.body, me, &mut rng)?),
                }
            }
            Ok::<_, TextError>(page.clone())
        };

        let changed = replicas[at].update(change).unwrap();
        assert_eq!(replicas[at].read(Page::clone).unwrap(), changed, "{step}");
        if step % 10 == 0 {
            sync(&replicas[0], &replicas[1]);
        }
    }

    let swap = |page: &mut Page, _| {
        std::mem::swap(&mut page.body, page.drafts.entry(0).or_default());
        Ok::<_, Infallible>(())
    };
    assert!(matches!(
        replicas[0].update(swap),
        Err(CallError::Replica(Error::Overwritten))
    ));
}

/// A comparison would notice that the earlier state lacks one old change. A journal reads only the new ones.
#[test]
fn an_update_does_not_compare_large_fields() {
    fn check<T: State + Debug>(earlier: &T, current: &T) {
        let mut draft = current.clone();
        assert!(!draft.take_changes(earlier).unwrap().is_bottom());
        assert_eq!(draft.take_changes(earlier), Some(T::default()));
    }

    let me = open::<Likes>(&tempdir().unwrap(), "paris").id();
    let mut earlier = Page::default();
    earlier.body.insert(me, Offset::Chars(0), "milk").unwrap();
    earlier.drafts.insert(0, earlier.body.clone());

    let mut current = earlier.clone();
    for text in current.drafts.values_mut().chain([&mut current.body]) {
        text.delete(me, Offset::Chars(1)..Offset::Chars(2)).unwrap();
    }
    check(&earlier, &current);

    let unknown = |page: &Page| wire::decode::<Bare>(&wire::encode(page)).unwrap();
    check(&unknown(&earlier), &unknown(&current));

    // A set checks its size, so the two differ in one element.
    let earlier: GSet<u32> = (0..100).collect();
    let mut draft: GSet<u32> = (0..100).map(|n| if n == 50 { 1000 } else { n }).collect();
    draft.take_changes(&draft.clone());
    let added = draft.add(2000);
    assert_eq!(draft.take_changes(&earlier), Some(added));
}
