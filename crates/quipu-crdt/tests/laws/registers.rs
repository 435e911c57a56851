//! Registers: the values after the known writes.

use std::collections::BTreeMap;

use quipu_crdt::{
    Causal, HybridClock, Lattice, LwwRegister, MvRegister, OrMap, ReadContext, ReplicaId, Writer,
};
use quipu_laws::{OperationId, Operations, Past, Replica, Subject};

use crate::examine;
use crate::kind::{Args, Command, Kind, id_of, number, unknown};
use crate::oracle::read_context;
use crate::store::Store;

impl Store for MvRegister<String> {
    /// The values. Equal siblings are one.
    type View = Vec<String>;

    fn commands() -> Vec<Command> {
        Command::all("write 1, write 2, clear, write 3")
    }

    /// Writes with an explicit read context, such as `0:2+1:1` (node and counter). At the writing replica, some of
    /// these dots are live, some were removed, and some have not arrived yet.
    fn unspecified_commands() -> Vec<Command> {
        Command::all(
            "write-over - 3, write-over 0:1 4, write-over 0:2+1:1 5, write-over 1:1+1:3+2:2 6, write-over 2:4 7",
        )
    }

    /// In a map, the read context may name writes under any key.
    fn unspecified_map_commands() -> Vec<Command> {
        Command::all(
            "write-over 1 0:1 4, write-over 2 0:2+1:1 5, write-over 1 2:4 6, write-over 2 - 7",
        )
    }

    fn perform(&mut self, writer: &mut Writer<'_>, args: Args) -> Option<Self> {
        match args {
            ["write", value, ..] => self.set(writer, value.to_owned()).ok(),
            ["write-over", read, value, _] => self
                .set_over(writer, &read_context(read), value.to_owned())
                .ok(),
            ["clear", ..] => Some(self.clear(writer)),
            _ => unknown(args),
        }
    }

    fn view(&self) -> Vec<String> {
        assert_eq!(self.siblings().count(), self.len());
        self.value().into_iter().cloned().collect()
    }

    fn undoes(_: Args, _: Args) -> bool {
        true
    }

    fn expected_view(in_force: &[Args]) -> Option<Vec<String>> {
        let writes = in_force.iter().filter(|args| args[0] == "write");
        let mut values: Vec<String> = writes.map(|args| args[1].to_owned()).collect();
        values.sort_unstable();
        values.dedup();
        Some(values).filter(|values| !values.is_empty())
    }
}

tests!(mv_register: Causal<MvRegister<String>>, script "mv-register"; compare);
tests!(map_of_mv_registers: Causal<OrMap<String, MvRegister<String>>>; compare);

/// A register whose client reads at one time, and writes at another with the context of its read.
#[derive(Clone)]
struct RegisterWithReader {
    id: ReplicaId,
    register: Causal<MvRegister<String>>,
    read: ReadContext,
}

impl Subject for RegisterWithReader {
    type Operation = Command;
    type Delta = Causal<MvRegister<String>>;
    type View = Vec<String>;

    fn new(replica: Replica) -> Self {
        Self {
            id: id_of(replica),
            register: Causal::default(),
            read: ReadContext::default(),
        }
    }

    fn alphabet() -> Vec<Command> {
        Command::all("read, write-over-read 1, write 2")
    }

    fn edit(&mut self, command: &Command) -> Option<Self::Delta> {
        match command.0 {
            ["read", ..] => {
                self.read = self.register.read_context();
                None
            }
            ["write", value, ..] => self.register.set(self.id, value.to_owned()).ok(),
            [_, value, ..] => self
                .register
                .set_over(self.id, &self.read, value.to_owned())
                .ok(),
        }
    }

    fn receive(&mut self, delta: &Self::Delta) {
        self.register.join(delta);
    }

    fn pull(&mut self, other: &Self) {
        self.register.join(&other.register);
    }

    fn view(&self) -> Vec<String> {
        self.register.view()
    }

    /// A write over a read replaces the values that its replica had last read, and not those that arrived since.
    fn specification(past: Past<'_, Command>) -> Vec<String> {
        let mut replaced: BTreeMap<OperationId, Operations> = BTreeMap::new();
        let mut last_read: BTreeMap<Replica, Operations> = BTreeMap::new();
        for (id, record) in past.whole().iter() {
            let visible_writes = standing(record.seen, &replaced);
            let overwritten = match record.operation.0[0] {
                "read" => {
                    last_read.insert(record.replica, visible_writes);
                    Operations::NONE
                }
                "write" => visible_writes,
                _ => last_read.get(&record.replica).copied().unwrap_or_default(),
            };
            replaced.insert(id, overwritten);
        }
        let standing = standing(past.operations(), &replaced);
        let args = standing.iter().map(|id| past.record(id).operation.0);
        let mut values: Vec<String> = args
            .filter(|args| args[0] != "read")
            .map(|args| args[1].to_owned())
            .collect();
        values.sort_unstable();
        values.dedup();
        values
    }

    fn same(&self, other: &Self) -> bool {
        self.register == other.register
    }
}

/// The operations that none of the others has replaced.
fn standing(operations: Operations, replaced: &BTreeMap<OperationId, Operations>) -> Operations {
    operations
        .iter()
        .fold(operations, |left, id| left.without(replaced[&id]))
}

#[test]
fn a_write_replaces_what_was_read_and_nothing_else() {
    examine::laws::<RegisterWithReader>("MvRegister read and written");
    examine::search::<RegisterWithReader>("MvRegister read and written");
}

/// The maximum clock drift of the command `try`, in milliseconds. `set` allows any drift.
const DRIFT: u64 = 1000;

impl Kind for LwwRegister<String> {
    type View = Option<String>;

    fn commands() -> Vec<Command> {
        Command::all(
            "set 1 at 10, set 2 at 5, set 3 at 10, set 4 at 11, set 5 at 0, set 1 at 5, set 6 at 1012, try 7 at 11",
        )
    }

    fn perform(&mut self, replica: ReplicaId, args: Args) -> Option<Self> {
        // The register remembers the latest timestamp that its replica has given out or seen.
        let (value, drift, now) = match args {
            ["set", value, "at", now] => (value, u64::MAX, now),
            ["try", value, "at", now] => (value, DRIFT, now),
            _ => unknown(args),
        };
        self.set(
            replica,
            &mut HybridClock::new(drift),
            number(now),
            value.to_owned(),
        )
        .ok()
    }

    fn view(&self) -> Option<String> {
        self.value().cloned()
    }

    /// The write with the largest timestamp wins. A timestamp is the writer's clock time, but later than every write
    /// that the writer had seen. `try` is refused if such a write is more than [`DRIFT`] ahead.
    fn specification(past: Past<'_, Command>) -> Option<String> {
        let mut times: BTreeMap<OperationId, (u64, u32, Replica)> = BTreeMap::new();
        for (id, record) in past.whole().iter() {
            let seen = record
                .seen
                .iter()
                .filter_map(|earlier| times.get(&earlier))
                .max()
                .copied();

            let [verb, _, _, now] = record.operation.0;
            let now = number(now);
            let refused = verb == "try" && seen.is_some_and(|(millis, ..)| millis > now + DRIFT);
            assert_eq!(record.has_delta(), !refused, "{record:?}");

            let (millis, counter) = match seen {
                Some((millis, counter, _)) if now <= millis => (millis, counter + 1),
                // A clock that has seen nothing still starts after time 0.
                None if now == 0 => (0, 1),
                _ => (now, 0),
            };
            if !refused {
                times.insert(id, (millis, counter, record.replica));
            }
        }

        let writes = past.iter().filter(|(id, _)| times.contains_key(id));
        writes
            .max_by_key(|(id, _)| times[id])
            .map(|(_, record)| record.operation.0[1].to_owned())
    }

    fn own_laws(&self, other: &Self) -> Result<(), String> {
        crate::kind::check_partial_ord(self, other)
    }
}

tests!(lww_register: LwwRegister<String>, script "lww-register"; compare);
