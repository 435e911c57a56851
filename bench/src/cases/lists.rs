//! The benchmarks of a list in a document, into which several authors insert in turn. Each is a [`Row`] of the table of
//! results.

use quipu_crdt::{Causal, Document, Json, Lattice, ReplicaId, path, wire};
use yrs::updates::decoder::Decode;
use yrs::{Array, ClientID, Doc, Options, Transact, Update};

use super::ids::{author, replica};
use crate::Error;
use crate::measure::Batch;
use crate::row::{Row, Sampler, Target, Unit, ensure, sampler};

pub(crate) const LISTS: &str = "Document: list";

pub(crate) const NOTES: &str = "\
Each insertion is encoded, and the other replicas decode and apply it. yrs keeps tombstones for removed items; quipu \
does not.";

const ITEMS: usize = 8_000;

/// A replica of a document with one list of numbers.
trait List: Sized + 'static {
    fn new(author: usize) -> Result<Self, Error>;

    /// Inserts an item and returns the message for other replicas.
    fn insert(&mut self, index: usize, value: i64) -> Result<Vec<u8>, Error>;

    fn receive(&mut self, change: &[u8]) -> Result<(), Error>;

    fn len(&self) -> usize;
}

struct Ours(Causal<Document>, ReplicaId);

impl List for Ours {
    /// All documents begin with the same change, which creates the list.
    fn new(author: usize) -> Result<Self, Error> {
        let mut document = Causal::<Document>::default();
        document
            .set(replica(99), &path!["list"], Json::list())
            .map_err(Error::library)?;
        Ok(Self(document, replica(author)))
    }

    fn insert(&mut self, index: usize, value: i64) -> Result<Vec<u8>, Error> {
        let delta = self.0.insert(self.1, &path!["list", index], value);
        Ok(wire::encode(&delta.map_err(Error::library)?))
    }

    fn receive(&mut self, change: &[u8]) -> Result<(), Error> {
        self.0.join(&wire::decode(change).map_err(Error::library)?);
        Ok(())
    }

    fn len(&self) -> usize {
        self.0.items(&path!["list"]).map_or(0, Iterator::count)
    }
}

struct Yrs(Doc, yrs::ArrayRef);

impl List for Yrs {
    fn new(index: usize) -> Result<Self, Error> {
        let document = Doc::with_options(Options::with_client_id(ClientID::new(author(index, 53))));
        let list = document.get_or_insert_array("list");
        Ok(Self(document, list))
    }

    fn insert(&mut self, index: usize, value: i64) -> Result<Vec<u8>, Error> {
        let mut transaction = self.0.transact_mut();
        self.1.insert(
            &mut transaction,
            u32::try_from(index).map_err(Error::library)?,
            value,
        );
        Ok(transaction.encode_update_v1())
    }

    fn receive(&mut self, change: &[u8]) -> Result<(), Error> {
        let update = Update::decode_v1(change).map_err(Error::library)?;
        self.0
            .transact_mut()
            .apply_update(update)
            .map_err(Error::library)
    }

    fn len(&self) -> usize {
        self.1.len(&self.0.transact()) as usize
    }
}

pub(crate) fn rows() -> Vec<Row> {
    let work =
        |authors| format!("{ITEMS} items, inserted in the middle by {authors} people in turn");
    let size_label = |authors| format!("bytes of a change, {}", work(authors));
    let time = |authors| {
        Row::new(LISTS, work(authors), Unit::Time)
            .ours(move || time_to_fill::<Ours>(authors))
            .peer("yrs", move || time_to_fill::<Yrs>(authors))
    };
    let size = |authors| {
        Row::new(LISTS, size_label(authors), Unit::BytesEach)
            .ours(move || largest_change::<Ours>(authors))
            .peer("yrs", move || largest_change::<Yrs>(authors))
    };

    vec![
        time(3).target(Target::AtMost(1e9)),
        time(10),
        size(3).target(Target::AtMost(1e3)),
        size(10),
    ]
}

fn time_to_fill<L: List>(authors: usize) -> Result<Sampler, Error> {
    sampler(move |meter| {
        meter.time_checked(
            Batch::ONE,
            || Ok(0),
            |size| *size = fill::<L>(authors),
            |size| size.as_ref().map(drop).map_err(Clone::clone),
        )
    })
}

fn largest_change<L: List>(authors: usize) -> Result<Sampler, Error> {
    let bytes = fill::<L>(authors)?;
    sampler(move |_| Ok(bytes as f64))
}

/// Inserts [`ITEMS`] items in the middle of the list, by each author in turn, and delivers every change to the others
/// at once. Returns the size of the largest change, in bytes.
fn fill<L: List>(authors: usize) -> Result<usize, Error> {
    let mut replicas = (0..authors)
        .map(L::new)
        .collect::<Result<Vec<L>, Error>>()?;

    let mut largest = 0;
    for (number, value) in (0..ITEMS).zip(0..) {
        let change = replicas[number % authors].insert(number / 2, value)?;
        largest = largest.max(change.len());
        for other in (0..authors).filter(|other| *other != number % authors) {
            replicas[other].receive(&change)?;
        }
    }

    ensure(
        replicas.iter().all(|replica| replica.len() == ITEMS),
        "the number of items",
    )?;
    Ok(largest)
}
