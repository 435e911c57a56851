//! One replica of a state, and the methods that all classes share.

use std::error::Error;
use std::ops::Deref;

use js_sys::{Array, Object, Uint8Array};
use quipu_crdt::wire::{self, Encoded};
use quipu_crdt::{Causal, DotStore, NodeName, ParseReplicaIdError, ReplicaId, Version, Versioned};
use wasm_bindgen::prelude::*;

use crate::failure::{Failure, unsigned};

/// The delta of a change, as bytes, or the reason why nothing was changed.
pub(crate) type Change = Result<Vec<u8>, Failure>;

#[wasm_bindgen]
extern "C" {
    #[wasm_bindgen(js_namespace = crypto, js_name = getRandomValues, catch)]
    fn fill_randomly(bytes: &mut [u8]) -> Result<(), JsValue>;
}

#[wasm_bindgen(typescript_custom_section)]
const TYPES: &str = r"
/** A replica that changed a state. */
export interface Writer {
    /** Its name and its incarnation, as in `phone@1f`. */
    id: string;
    /** True if something that it wrote is still there. It cannot be forgotten before that is removed or replaced. */
    needed: boolean;
}
";

/// A CRDT state, and the replica id of its local changes.
pub(crate) struct Replica<T, C = ()> {
    pub(crate) id: ReplicaId,
    pub(crate) state: T,
    /// Values that the class has derived from the state.
    pub(crate) cache: C,
    /// True if the state has changed since the last call of `take_changed`.
    changed: bool,
}

impl<T, C: Default> Replica<T, C>
where
    T: Versioned<Version: Encoded> + Encoded,
{
    /// Creates an empty replica. Without an incarnation, it gets a random one. An incarnation needs a name.
    pub(crate) fn new(name: Option<&str>, incarnation: Option<f64>) -> Result<Self, Failure> {
        let node = NodeName::new(name.unwrap_or_default());
        let incarnation = match incarnation {
            None => ReplicaId::from_entropy(node, random()?).incarnation,
            Some(number) if name.is_some() => unsigned("incarnation", number)?,
            Some(_) => return Err(Failure::argument("name", NAMELESS)),
        };
        Ok(Self {
            id: ReplicaId::new(node, incarnation),
            state: T::default(),
            cache: C::default(),
            changed: false,
        })
    }

    /// Runs a fallible mutator, which returns a delta. Returns the encoded delta.
    pub(crate) fn change<E: Error>(
        &mut self,
        change: impl FnOnce(&mut T, ReplicaId) -> Result<T, E>,
    ) -> Change {
        let delta = change(&mut self.state, self.id)?;
        Ok(self.apply(|_, _| delta))
    }

    /// Runs an infallible mutator, which returns a delta. Returns the encoded delta.
    pub(crate) fn apply(&mut self, change: impl FnOnce(&mut T, ReplicaId) -> T) -> Vec<u8> {
        let delta = change(&mut self.state, self.id);
        self.changed |= !delta.is_bottom();
        wire::encode(&delta)
    }

    /// Decodes a delta or a state, and merges it. Returns true if that has changed the state.
    pub(crate) fn join(&mut self, bytes: &[u8]) -> Result<bool, Failure> {
        let other = wire::decode(bytes)?;
        let is_new = !self.state.includes(&other);
        if is_new {
            self.state_mut().join(&other);
        }
        Ok(is_new)
    }

    /// Marks the state as changed, and returns it. Use it only for a change that is certain to have an effect.
    pub(crate) fn state_mut(&mut self) -> &mut T {
        self.changed = true;
        &mut self.state
    }

    pub(crate) fn take_changed(&mut self) -> bool {
        std::mem::take(&mut self.changed)
    }

    /// Checks that the bytes decode as this type, without merging them.
    #[expect(
        clippy::unused_self,
        reason = "`Amounts::check` has the same signature, and needs its unit"
    )]
    pub(crate) fn check(&self, bytes: &[u8]) -> Result<(), Failure> {
        Ok(wire::decode::<T>(bytes).map(drop)?)
    }

    pub(crate) fn has_gaps(&self) -> bool {
        self.state.has_gaps()
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        wire::encode(&self.state)
    }

    pub(crate) fn version(&self) -> Vec<u8> {
        wire::encode(&self.state.version())
    }

    pub(crate) fn since(&self, version: &[u8]) -> Change {
        Ok(wire::encode(&self.state.since(&wire::decode(version)?)))
    }
}

impl<S: DotStore, C> Replica<Causal<S>, C> {
    /// The replicas that changed the state, as list of `Writer`.
    pub(crate) fn writers(&self) -> Array {
        let context = self.state.context();
        let live_dots = self.state.store().dots();
        let mut ids: Vec<ReplicaId> = context.ranges().map(|(id, ..)| id).collect();
        ids.dedup();
        ids.retain(|id| !quipu_crdt::Document::writes_defaults(*id));
        let writer = |id: ReplicaId| {
            let needed = live_dots.largest(id) > 0;
            object([("id", id.to_string().into()), ("needed", needed.into())])
        };
        ids.into_iter().map(writer).collect()
    }

    /// Removes the entry of an ended replica. `members` lists the versions of all other copies of the state.
    pub(crate) fn forget(&mut self, ended: &str, members: &Array) -> Result<(), Failure> {
        let ended = replica_id("ended", ended)?;
        if ended == self.id {
            return Err(Failure::new(&format!(
                "{ended} is this replica, and would reuse its numbers: forget ids that have ended"
            )));
        }
        let version = |member: JsValue| -> Result<Version, Failure> {
            Ok(wire::decode(
                &member.unchecked_ref::<Uint8Array>().to_vec(),
            )?)
        };
        let members = members.iter().map(version).collect::<Result<Vec<_>, _>>()?;
        Ok(self.state.retire(ended, &members)?)
    }
}

impl<T, C> Deref for Replica<T, C> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.state
    }
}

/// The error for two replicas that could get the same id.
const NAMELESS: &str =
    "a replica with an incarnation needs a name: others may have the same number";

fn random() -> Result<u64, Failure> {
    let mut bytes = [0; 8];
    fill_randomly(&mut bytes)
        .map_err(|_| Failure::new("no random numbers here: pass a name and an incarnation"))?;
    Ok(u64::from_le_bytes(bytes))
}

/// The argument `name` as the id of a replica.
pub(crate) fn replica_id(name: &str, id: &str) -> Result<ReplicaId, Failure> {
    id.parse()
        .map_err(|error: ParseReplicaIdError| Failure::argument(name, &error.to_string()))
}

/// An object with these fields.
pub(crate) fn object<const N: usize>(fields: [(&str, JsValue); N]) -> JsValue {
    record(fields.map(|(name, value)| (name.to_owned(), value)))
}

/// Creates an object from entries whose names are known only at run time.
pub(crate) fn record(fields: impl IntoIterator<Item = (String, JsValue)>) -> JsValue {
    let entries: Array = fields
        .into_iter()
        .map(|(key, value)| Array::of2(&key.into(), &value))
        .collect();
    Object::from_entries(&entries).map_or(JsValue::UNDEFINED, JsValue::from)
}

/// Implements the methods with which the replicas of a class synchronise.
/// The class's first field is a [`Replica`], or a type with the same methods.
macro_rules! synchronised {
    ($class:ident) => {
        #[wasm_bindgen]
        impl $class {
            /// The id of this replica: its name and its incarnation in hexadecimal, as in `phone@1f`.
            #[wasm_bindgen(getter)]
            pub fn id(&self) -> String {
                self.0.id.to_string()
            }

            /// Merges a delta or a whole state, and returns whether the state has changed. Deltas may arrive late,
            /// twice and in any order. Listeners get `origin` with the change.
            ///
            /// Throws if the bytes are corrupt or belong to another type; then nothing is changed.
            pub fn join(&mut self, bytes: &[u8]) -> Result<bool, Failure> {
                self.0.join(bytes)
            }

            /// True if a change has arrived but not all that came before it. Ask a peer for the changes `since`
            /// this `version`. A missed removal leaves no gap, and neither do the newest changes.
            #[wasm_bindgen(getter, js_name = hasGaps)]
            pub fn has_gaps(&self) -> bool {
                self.0.has_gaps()
            }

            /// Throws if `join` would. For `lib/parts.js`.
            #[wasm_bindgen(skip_typescript)]
            pub fn check(&self, bytes: &[u8]) -> Result<(), Failure> {
                self.0.check(bytes)
            }

            /// True if the state has changed since the last call. For `lib/replica.js`.
            #[wasm_bindgen(skip_typescript, js_name = takeChanged)]
            pub fn take_changed(&mut self) -> bool {
                self.0.take_changed()
            }

            /// The whole state as bytes, to be saved or sent. Replicas with the same changes return the same
            /// bytes.
            pub fn encode(&self) -> Vec<u8> {
                self.0.encode()
            }

            /// A summary of the state. A peer answers it with `since`.
            pub fn version(&self) -> Vec<u8> {
                self.0.version()
            }

            /// The changes that a replica with this `version` lacks, as one delta.
            pub fn since(&self, version: &[u8]) -> Result<Vec<u8>, Failure> {
                self.0.since(version)
            }
        }
    };
}

/// Implements the constructor of a class, and the methods of `synchronised!`.
/// The class wraps `$inner`, which is [`Replica`] or a type with the same methods.
macro_rules! replica {
    ($class:ident, $inner:ident) => {
        synchronised!($class);

        #[wasm_bindgen]
        impl $class {
            /// Creates an empty replica. To restore a saved one, `join` its bytes.
            ///
            /// The name helps people to recognise the device or process in `id`; up to 16 bytes are kept as
            /// they are. Without a name, changes take fewer bytes. The incarnation identifies one run of it,
            /// and is random unless given. **Give one only if nothing can be lost**: a replica that continues
            /// under an old number without its newest changes corrupts the state of all.
            #[wasm_bindgen(constructor)]
            pub fn new(name: Option<String>, incarnation: Option<f64>) -> Result<Self, Failure> {
                Ok(Self($inner::new(name.as_deref(), incarnation)?))
            }
        }
    };
}

/// Like `replica!`, for a type with a causal context, which can forget replicas.
macro_rules! causal {
    ($class:ident) => {
        replica!($class, Replica);

        #[wasm_bindgen]
        impl $class {
            /// The replicas that changed this state, in the order of their ids. Each start of a page or process
            /// is one, and stays in the state until all copies `forget` it.
            #[wasm_bindgen(getter, unchecked_return_type = "Writer[]")]
            pub fn writers(&self) -> js_sys::Array {
                self.0.writers()
            }

            /// Removes a replica that will never write again from the state, to keep the state small.
            ///
            /// `members` are the newest versions of all other copies that may be sent again, backups included.
            /// Every copy calls this method for itself. Until the last one has, a join may bring the entry
            /// back; then forget it again. **No message from before these versions may arrive later**: it could
            /// bring removed values back.
            ///
            /// Throws if something that the replica wrote is still there, here or at a member. Then nothing is
            /// changed: remove or replace the value, synchronise, and try again.
            pub fn forget(
                &mut self,
                ended: &str,
                #[wasm_bindgen(unchecked_param_type = "Uint8Array[]")] members: &js_sys::Array,
            ) -> Result<(), Failure> {
                self.0.forget(ended, members)
            }
        }
    };
}
