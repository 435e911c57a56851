//! Converts the state of each type to the representation of its twin, so that the two can be compared.
//!
//! The *twin* of a type is its executable specification in Coq, in `proofs/Twin*.v`.

use std::collections::BTreeMap;

use quipu_crdt::{
    BoundedCounter, Causal, Dot, DwFlag, EwFlag, GCounter, GSet, HyperLogLog, LwwRegister,
    MvRegister, OrMap, OrSet, PnCounter, ReplicaId, ResettableCounter, RwSet,
};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::value::{ToCoq, Value};
use super::{Twin, check_equal, coq, coq_dot, number};
use crate::json::{from_value, to_value};
use crate::kind::Kind;
use crate::store::Store;

/// Converts a state to another type through its JSON encoding, to reach the parts that have no method.
pub(super) fn through_json<B: DeserializeOwned>(state: &dyn erased_serde::Serialize) -> B {
    from_value(to_value(state)).expect("has this form")
}

/// Implements [`Twin`] for a type whose state has the form of the twin's after a conversion.
macro_rules! twin {
    ($twin:literal for $type:ty: |$state:ident| $value:expr) => {
        impl Twin for $type {
            const TWIN: &'static str = $twin;

            fn check_matches_twin(&self, twin: &Value) -> Result<(), String> {
                let $state = self;
                check_equal("the state is", &$value.value(), twin)
            }

            fn view_as_coq(&self) -> Value {
                self.view().value()
            }
        }
    };
}

twin!("g_counter" for GCounter: |state| state.iter().map(|(id, count)| (number(id), count)).collect::<Vec<_>>());
twin!("pn_counter" for PnCounter: |state| state.iter().map(|(id, tally)| (number(id), tally)).collect::<Vec<_>>());
twin!("g_set" for GSet<String>: |state| state.view());
twin!("sketch" for HyperLogLog<6, 7>: |state| state.view());
twin!("lww_register" for LwwRegister<String>: |state| {
    let time = state.timestamp().map(|time| (time.millis, u64::from(time.counter)));
    time.zip(state.writer().map(number).zip(state.value().cloned()))
});

/// A row of a bounded counter: the rights created, consumed, and transferred to each other replica.
type Row = (u64, u64, BTreeMap<ReplicaId, u64>);

impl Twin for BoundedCounter {
    const TWIN: &'static str = "bounded_counter";
    const CAN_REFUSE: bool = true;

    fn check_matches_twin(&self, twin: &Value) -> Result<(), String> {
        let rows: BTreeMap<ReplicaId, Row> = through_json(self);
        let rows = rows.into_iter().map(|(id, (created, consumed, given))| {
            let given: Vec<_> = given
                .into_iter()
                .map(|(to, amount)| (number(to), amount))
                .collect();
            (number(id), ((created, consumed), given))
        });
        check_equal("the state is", &rows.collect::<Vec<_>>().value(), twin)?;
        for replica in self
            .replicas()
            .chain(["n0@1", "n1@1", "n2@1"].map(|id| id.parse().expect("an id")))
        {
            let rights = coq::call(
                "bounded_counter_rights",
                vec![number(replica).value(), twin.clone()],
            );
            check_equal("the rights are", &self.rights(replica).value(), &rights)?;
        }
        Ok(())
    }

    fn view_as_coq(&self) -> Value {
        self.value().value()
    }
}

/// A dot store that has a twin.
pub(crate) trait TwinStore: Store<View: ToCoq> {
    const TWIN: &'static str;

    /// The twin of maps with such values, if there is one.
    const TWIN_OF_MAPS: &'static str = "";

    /// The live dots and their values, in the twin's representation.
    fn live(&self) -> Value;
}

impl<S: TwinStore> Twin for Causal<S> {
    const TWIN: &'static str = <S as TwinStore>::TWIN;

    /// Compares the seen dots and the live values.
    fn check_matches_twin(&self, twin: &Value) -> Result<(), String> {
        let seen: Vec<(u64, u64)> = self.context().dots().map(coq_dot).collect();
        check_equal("the state is", &(seen, self.store().live()).value(), twin)
    }

    fn view_as_coq(&self) -> Value {
        self.view().value()
    }
}

/// Implements [`TwinStore`] for a store that is written as a list of dots with their values.
macro_rules! live {
    ($twin:literal $(and $maps:literal)? for $type:ty: |$written:ident: $form:ty| $value:expr) => {
        impl TwinStore for $type {
            const TWIN: &'static str = $twin;
            $(const TWIN_OF_MAPS: &'static str = $maps;)?

            fn live(&self) -> Value {
                let written: Vec<(Dot, $form)> = through_json(self);
                let entries = written.into_iter().map(|(dot, $written)| (coq_dot(dot), $value));
                entries.collect::<Vec<_>>().value()
            }
        }
    };
}

live!("or_set" for OrSet<String>: |element: String| element);
live!("mv_register" and "register_map" for MvRegister<String>: |value: String| value);
live!("dw_flag" for DwFlag: |on: bool| on);
live!("rw_set" for RwSet<String>: |mark: Mark| match mark {
    Mark::Added(element) => (element, true),
    Mark::Removed(element) => (element, false),
});

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Mark {
    Added(String),
    Removed(String),
}

impl TwinStore for EwFlag {
    const TWIN: &'static str = "ew_flag";

    fn live(&self) -> Value {
        let enables: Vec<Dot> = through_json(self);
        enables
            .into_iter()
            .map(|dot| (coq_dot(dot), ()))
            .collect::<Vec<_>>()
            .value()
    }
}

impl TwinStore for ResettableCounter {
    const TWIN: &'static str = "resettable_counter";
    const TWIN_OF_MAPS: &'static str = "counter_map";

    /// The counter writes runs of equal steps. The twin has each step separately.
    fn live(&self) -> Value {
        let runs: BTreeMap<ReplicaId, Vec<(u64, u64, i64)>> = through_json(self);
        let runs = runs
            .into_iter()
            .flat_map(|(id, runs)| runs.into_iter().map(move |run| (number(id), run)));
        let steps = runs.flat_map(|(id, (first, last, step))| {
            (first..=last).map(move |counter| ((id, counter), step))
        });
        steps.collect::<Vec<_>>().value()
    }
}

impl<S: TwinStore> TwinStore for OrMap<String, S> {
    const TWIN: &'static str = S::TWIN_OF_MAPS;
    const TWIN_OF_MAPS: &'static str = "set_map_map";

    fn live(&self) -> Value {
        let entries = self.iter().map(|(key, store)| (key.clone(), store.live()));
        entries.collect::<BTreeMap<_, _>>().value()
    }
}
