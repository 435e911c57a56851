//! A value of any type, so that the enums and formats of these tests are compiled only once.

use std::any::Any;
use std::cell::Cell;
use std::fmt::{self, Debug};
use std::rc::Rc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A value of any type. Decoding uses the type of the last value that this thread passed to [`AnyState::of`].
#[derive(Clone)]
pub(crate) struct AnyState(Rc<dyn State>);

trait State: erased_serde::Serialize + Debug + Any {
    fn equals(&self, other: &dyn Any) -> bool;
}

impl<T: Serialize + PartialEq + Debug + 'static> State for T {
    fn equals(&self, other: &dyn Any) -> bool {
        other.downcast_ref() == Some(self)
    }
}

type Read = fn(&mut dyn erased_serde::Deserializer<'_>) -> Result<AnyState, erased_serde::Error>;

thread_local! {
    static READ: Cell<Read> = const { Cell::new(read::<()>) };
}

fn read<T: Serialize + DeserializeOwned + PartialEq + Debug + 'static>(
    deserializer: &mut dyn erased_serde::Deserializer<'_>,
) -> Result<AnyState, erased_serde::Error> {
    erased_serde::deserialize::<T>(deserializer).map(|state| AnyState(Rc::new(state)))
}

impl AnyState {
    pub(crate) fn of<T: Serialize + DeserializeOwned + PartialEq + Debug + 'static>(
        state: T,
    ) -> Self {
        READ.set(read::<T>);
        Self(Rc::new(state))
    }
}

impl PartialEq for AnyState {
    fn eq(&self, other: &Self) -> bool {
        self.0.equals(&*other.0)
    }
}

impl Debug for AnyState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Serialize for AnyState {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        erased_serde::serialize(&*self.0, serializer)
    }
}

impl<'de> Deserialize<'de> for AnyState {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut deserializer = <dyn erased_serde::Deserializer<'_>>::erase(deserializer);
        READ.get()(&mut deserializer).map_err(serde::de::Error::custom)
    }
}
