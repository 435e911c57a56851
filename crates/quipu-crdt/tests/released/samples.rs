//! Records and reads *samples*: encoded states, each with the values that its release read from it.

use std::fmt::Write as _;

use quipu_crdt::text::{Anchor, Bias, Offset, OffsetUnit};
use quipu_crdt::wire::{self, Encoded};
use quipu_crdt::{
    AmountCounter, BoundedCounter, Cart, Causal, CausalContext, Document, Dot, DotFun, DwFlag,
    EwFlag, GCounter, GSet, Hlc, HyperLogLog, Lattice, LwwRegister, MvRegister, NodeName, OrMap,
    OrSet, PnCounter, ReadContext, ReplicaId, ResettableCounter, RwSet, Text, VersionVector,
    WindowedCounter,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::subjects::{Eur, StableRng, Subject};

/// A state in all encodings, with what its release read from it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Sample {
    /// The type, by its name in [`kinds`].
    pub(crate) kind: String,
    /// The seed of the random history. States of one history can be joined.
    pub(crate) history: u64,
    /// `wire::encode`, if the type has it, in hexadecimal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) wire: Option<String>,
    pub(crate) postcard: String,
    pub(crate) json: String,
    pub(crate) read: Read,
}

/// The values that a program reads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Read {
    pub(crate) value: String,
    /// The value after the join with all earlier states of the history.
    pub(crate) joined: String,
    /// The value after some changes.
    pub(crate) changed: String,
}

/// A recorded type.
pub(crate) struct Kind {
    pub(crate) name: &'static str,
    /// Makes states by a random history.
    pub(crate) record: fn(&'static str, u64) -> Vec<Sample>,
    /// Reads the states of one history.
    pub(crate) read: fn(&[Sample]) -> Result<Vec<Read>, String>,
}

/// The encodings of a type.
pub(crate) trait Codec<S> {
    fn encode(state: &S) -> Option<Vec<u8>>;
    fn decode(bytes: &[u8]) -> Result<S, String>;
}

/// For types that `wire` encodes.
pub(crate) struct Wired;

impl<S: Lattice + Encoded> Codec<S> for Wired {
    fn encode(state: &S) -> Option<Vec<u8>> {
        Some(wire::encode(state))
    }

    fn decode(bytes: &[u8]) -> Result<S, String> {
        wire::decode(bytes).map_err(|error| error.to_string())
    }
}

/// For types that only have serde's traits.
pub(crate) struct Plain;

impl<S> Codec<S> for Plain {
    fn encode(_: &S) -> Option<Vec<u8>> {
        None
    }

    fn decode(_: &[u8]) -> Result<S, String> {
        Err("the type has no such encoding".into())
    }
}

impl Kind {
    pub(crate) fn of<S: Subject + Serialize + DeserializeOwned, C: Codec<S>>(
        name: &'static str,
    ) -> Self {
        Self {
            name,
            record: record::<S, C>,
            read: read::<S, C>,
        }
    }
}

/// The types that every release has.
pub(crate) fn kinds() -> Vec<Kind> {
    let mut kinds = Vec::from([
        Kind::of::<VersionVector, Wired>("VersionVector"),
        Kind::of::<CausalContext, Plain>("CausalContext"),
        Kind::of::<GCounter, Wired>("GCounter"),
        Kind::of::<PnCounter, Wired>("PnCounter"),
        Kind::of::<BoundedCounter, Wired>("BoundedCounter"),
        Kind::of::<WindowedCounter<1000, 5, 7>, Wired>("WindowedCounter"),
        Kind::of::<AmountCounter<Eur>, Wired>("AmountCounter"),
        Kind::of::<HyperLogLog, Wired>("HyperLogLog"),
        Kind::of::<GSet<String>, Wired>("GSet"),
        Kind::of::<LwwRegister<String>, Wired>("LwwRegister"),
        Kind::of::<Text, Wired>("Text"),
        Kind::of::<Causal<ResettableCounter>, Wired>("ResettableCounter"),
        Kind::of::<Causal<OrSet<String>>, Wired>("OrSet"),
        Kind::of::<Causal<OrSet<u64>>, Wired>("OrSet of numbers"),
        Kind::of::<Causal<RwSet<String>>, Wired>("RwSet"),
        Kind::of::<Causal<EwFlag>, Wired>("EwFlag"),
        Kind::of::<Causal<DwFlag>, Wired>("DwFlag"),
        Kind::of::<Causal<MvRegister<String>>, Wired>("MvRegister"),
        Kind::of::<Causal<Cart<String>>, Wired>("Cart"),
        Kind::of::<Causal<Document>, Wired>("Document"),
        Kind::of::<Causal<DotFun<String>>, Plain>("DotFun"),
        Kind::of::<Causal<OrMap<String, OrSet<String>>>, Wired>("OrMap of sets"),
        Kind::of::<Causal<OrMap<u64, ResettableCounter>>, Wired>("OrMap of counters"),
        Kind::of::<Causal<OrMap<String, OrMap<u64, MvRegister<String>>>>, Wired>("OrMap of maps"),
        Kind::of::<Causal<OrMap<String, Document>>, Wired>("OrMap of documents"),
        Kind::of::<Causal<OrMap<String, (DwFlag, Document)>>, Plain>("OrMap of pairs"),
    ]);

    kinds.push(Kind {
        name: "Anchor",
        record: record_anchors,
        read: read_anchors,
    });
    kinds.push(Kind {
        name: "names",
        record: record_names,
        read: read_names,
    });
    kinds
}

fn ids() -> [ReplicaId; 6] {
    [
        ("alice", 1),
        ("alice", 0x3de),
        ("bob", u64::MAX),
        ("", 0),
        ("a name of more than 16 bytes", 1 << 53),
        ("ß@1", 7),
    ]
    .map(|(name, incarnation)| ReplicaId::new(NodeName::new(name), incarnation))
}

/// Runs a random history, and returns the empty state and a few of the last states and deltas.
fn history<S: Subject>(seed: u64) -> Vec<S> {
    let mut rng = StableRng(seed);
    let many = rng.pick(&[1, 2, 3, 6]);
    let mut replicas = vec![S::default(); many];
    let mut states = vec![S::default()];

    for _ in 0..rng.pick(&[3, 10, 40, 150]) {
        let at = rng.below(many);
        let peer = rng.below(many);
        let delta = replicas[at].mutate(ids()[at], &mut rng);
        match rng.below(6) {
            0 => replicas[peer].join(&delta),
            1 => {
                let lacking = replicas[at].difference(&replicas[peer]);
                replicas[peer].join(&lacking);
                states.push(lacking);
            }
            2 => {
                let whole = replicas[at].clone();
                replicas[peer].join(&whole);
            }
            3 if rng.below(3) == 0 => states.push(delta),
            _ => {}
        }
    }

    states.extend(replicas);
    states.dedup();
    let skipped = states.len().saturating_sub(8);
    states.drain(1..=skipped.max(1).min(states.len() - 1));
    states
}

fn record<S: Subject + Serialize + DeserializeOwned, C: Codec<S>>(
    name: &'static str,
    seed: u64,
) -> Vec<Sample> {
    let states = history::<S>(seed);
    let reads = observe(&states);
    let sample = |(state, read)| Sample {
        kind: name.into(),
        history: seed,
        wire: C::encode(state).map(|bytes| hex(&bytes)),
        postcard: hex(&postcard::to_vec(state).expect("a state")),
        json: serde_json::to_string(state).expect("a state"),
        read,
    };
    states.iter().zip(reads).map(sample).collect()
}

/// Computes the [`Read`] of each state of one history.
fn observe<S: Subject>(states: &[S]) -> Vec<Read> {
    let mut all = S::default();
    let read = |state: &S| {
        all.join(state);
        let mut changed = state.clone();
        let mut rng = StableRng(1);
        (0..4)
            .for_each(|_| drop(changed.mutate(ReplicaId::new(NodeName::new("new"), 1), &mut rng)));
        Read {
            value: state.show(),
            joined: all.show(),
            changed: changed.show(),
        }
    };
    states.iter().map(read).collect()
}

fn read<S: Subject + DeserializeOwned, C: Codec<S>>(
    samples: &[Sample],
) -> Result<Vec<Read>, String> {
    let states: Result<Vec<S>, String> = samples.iter().map(decode::<S, C>).collect();
    Ok(observe(&states?))
}

/// Decodes all encodings, which must give the same state.
fn decode<S: DeserializeOwned + PartialEq, C: Codec<S>>(sample: &Sample) -> Result<S, String> {
    let state: S = serde_json::from_str(&sample.json).map_err(|error| format!("JSON: {error}"))?;
    let compact: S = postcard::from_bytes(&unhex(&sample.postcard))
        .map_err(|error| format!("postcard: {error}"))?;
    let wired = sample
        .wire
        .as_ref()
        .map(|bytes| C::decode(&unhex(bytes)))
        .transpose();
    let wired = wired.map_err(|error| format!("wire: {error}"))?;
    if compact != state || wired.is_some_and(|wired| wired != state) {
        return Err("the encodings give different states".into());
    }
    Ok(state)
}

/// Records *anchors*: positions in a text that stay attached to a character. In these samples, `wire` holds the text in
/// which the anchor is resolved, and `read` is as [`resolve`] describes.
fn record_anchors(name: &'static str, seed: u64) -> Vec<Sample> {
    let texts = history::<Text>(seed);
    let mut rng = StableRng(seed);
    let mut samples = Vec::new();

    for text in texts.iter().filter(|text| !text.is_empty()) {
        let len = text.len(OffsetUnit::Chars);
        for (position, bias) in [
            (0, Bias::Left),
            (0, Bias::Right),
            (len, Bias::Left),
            (len, Bias::Right),
        ]
        .into_iter()
        .chain((0..4).map(|_| (rng.below(len + 1), rng.pick(&[Bias::Left, Bias::Right]))))
        {
            let anchor = text
                .anchor(Offset::Chars(position), bias)
                .expect("in the text");
            samples.push(Sample {
                kind: name.into(),
                history: seed,
                wire: Some(hex(&wire::encode(text))),
                postcard: hex(&postcard::to_vec(&anchor).expect("an anchor")),
                json: serde_json::to_string(&anchor).expect("an anchor"),
                read: resolve(text, anchor),
            });
        }
    }

    samples
}

/// Resolves an anchor in `text` (`value`), after deleting its neighbours and after then prepending text (`joined`), and
/// after inserting at the anchor (`changed`).
fn resolve(text: &Text, anchor: Anchor) -> Read {
    let positions = |text: &Text| {
        format!(
            "{:?}",
            [OffsetUnit::Chars, OffsetUnit::Utf16, OffsetUnit::Bytes]
                .map(|unit| text.resolve(anchor, unit))
        )
    };

    let mut changed = text.clone();
    let mut shortened = text.clone();
    let by = ReplicaId::new(NodeName::new("new"), 1);
    let position = text.resolve(anchor, OffsetUnit::Chars).unwrap_or_default();
    let end = text.len(OffsetUnit::Chars);

    // Delete the characters on both sides of the anchor. Later, insert at the beginning of the text.
    let _ = shortened.delete(
        by,
        Offset::Chars(position.saturating_sub(1))..Offset::Chars((position + 1).min(end)),
    );
    let _ = changed.insert(by, Offset::Chars(position), "new");
    let mut seen = positions(&shortened);
    let _ = shortened.insert(by, Offset::Chars(0), "in front");
    let _ = write!(seen, " {}", positions(&shortened));

    Read {
        value: positions(text),
        joined: seen,
        changed: positions(&changed),
    }
}

fn read_anchors(samples: &[Sample]) -> Result<Vec<Read>, String> {
    let read = |sample: &Sample| {
        let text = wire::decode(&unhex(sample.wire.as_ref().expect("a text")))
            .map_err(|error| error.to_string())?;
        let anchor = decode::<Anchor, Plain>(&Sample {
            wire: None,
            ..sample.clone()
        })?;
        Ok(resolve(&text, anchor))
    };
    samples.iter().map(read).collect()
}

/// Small values that users store beside states: replica ids, dots, timestamps, a read context and a bias.
type Names = (Vec<ReplicaId>, Vec<Dot>, Vec<Hlc>, ReadContext, Bias);

fn record_names(name: &'static str, seed: u64) -> Vec<Sample> {
    let mut rng = StableRng(seed);
    let numbers = [1, 2, (1 << 53) - 1, 1 << 53, u64::MAX];
    let dots = ids().map(|id| Dot::new(id, rng.pick(&numbers).try_into().expect("not 0")));
    let times = numbers.map(|millis| Hlc::from((millis, rng.pick(&[0, 7, u32::MAX]))));
    let read = ReadContext::from(
        dots.into_iter()
            .take(rng.below(7))
            .collect::<CausalContext>(),
    );

    let names: Names = (
        ids().into(),
        dots.into(),
        times.into(),
        read,
        rng.pick(&[Bias::Left, Bias::Right]),
    );

    let postcard = postcard::to_vec(&names);
    let json = serde_json::to_string(&names);
    Vec::from([Sample {
        kind: name.into(),
        history: seed,
        wire: None,
        postcard: hex(&postcard.expect("names")),
        json: json.expect("names"),
        read: show_names(&names),
    }])
}

fn show_names((ids, dots, times, seen, bias): &Names) -> Read {
    let mut value = String::new();
    let _ = write!(value, "{ids:?} {dots:?} {bias:?} ");
    for time in times {
        let _ = write!(value, "{}.{} ", time.millis, time.counter);
    }
    Read {
        value,
        joined: seen.dots().show(),
        changed: String::new(),
    }
}

fn read_names(samples: &[Sample]) -> Result<Vec<Read>, String> {
    samples
        .iter()
        .map(|sample| decode::<Names, Plain>(sample).map(|names| show_names(&names)))
        .collect()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}

pub(crate) fn unhex(text: &str) -> Vec<u8> {
    let byte = |at| u8::from_str_radix(&text[at..at + 2], 16).expect("hexadecimal digits");
    (0..text.len()).step_by(2).map(byte).collect()
}
