//! The interface that each text library's adapter implements, and the replay of an editing session through it.

use super::session::{Patch, Session};
use crate::Error;

/// A library with replicated text.
pub(crate) trait Library: 'static {
    /// The library's name, which is the title of its column.
    const NAME: &'static str;

    /// The maximum number of remote changes to measure one by one. For a longer session, the time is extrapolated, and
    /// is a lower bound.
    const MAX_REMOTE_CHANGES: usize = usize::MAX;

    /// True if the library keeps the whole history.
    const HAS_HISTORY: bool = true;

    /// True if the library can drop deleted text.
    const DROPS_DELETED: bool = true;

    /// A replica of one text.
    type Document: 'static;

    /// Creates an empty text for this author.
    fn new(author: usize) -> Result<Self::Document, Error>;

    /// Makes the changes of one transaction.
    fn edit(document: &mut Self::Document, patches: &[Patch]) -> Result<(), Error>;

    /// Makes the changes of one transaction, and returns the message for other replicas.
    fn edit_and_encode(document: &mut Self::Document, patches: &[Patch]) -> Result<Vec<u8>, Error>;

    /// Applies a message of another author.
    fn receive(document: &mut Self::Document, change: &[u8]) -> Result<(), Error>;

    /// Applies several messages in causal order, in the fastest way that the library has.
    fn receive_all(document: &mut Self::Document, changes: &[&[u8]]) -> Result<(), Error> {
        changes
            .iter()
            .try_for_each(|change| Self::receive(document, change))
    }

    /// Returns the text.
    fn text(document: &Self::Document) -> String;

    /// Encodes the document in the format in which the library stores documents.
    fn save(document: &Self::Document) -> Result<Vec<u8>, Error>;

    /// Loads a document that was saved.
    fn load(bytes: &[u8]) -> Result<Self::Document, Error>;

    /// Encodes the whole history in the format in which replicas exchange it. By default, this is the stored format.
    fn encode_history(document: &Self::Document) -> Result<Vec<u8>, Error> {
        Self::save(document)
    }

    /// Creates an editable document from the result of [`Self::encode_history`].
    fn replay(bytes: &[u8]) -> Result<Self::Document, Error> {
        Self::load(bytes)
    }

    /// Encodes the document without deleted text, in the smallest format that can still be edited and joined.
    fn encode_compact(_document: &Self::Document) -> Result<Vec<u8>, Error> {
        Err(Error::Library(format!(
            "{} cannot drop deleted text",
            Self::NAME
        )))
    }
}

/// A session, performed by the replicas of a library.
pub(crate) struct Recording<L: Library> {
    /// The message of each transaction.
    pub(crate) changes: Vec<Vec<u8>>,
    /// A replica that has received all of them.
    pub(crate) document: L::Document,
}

impl<L: Library> Recording<L> {
    /// Replays a session with one replica for each author. Before each transaction, the replica receives exactly the
    /// changes that its author had seen. Fails unless the final text is the recorded one.
    pub(crate) fn record(session: &Session) -> Result<Self, Error> {
        // Each replica has a document, and a flag for each transaction that it has seen.
        let mut replicas = Vec::new();
        for author in 0..session.authors() {
            replicas.push((L::new(author)?, vec![false; session.transactions.len()]));
        }

        let mut changes: Vec<Vec<u8>> = Vec::with_capacity(session.transactions.len());
        for (index, transaction) in session.transactions.iter().enumerate() {
            let (document, is_seen) = &mut replicas[transaction.agent];
            let unseen = take_unseen_ancestors(session, &transaction.parents, is_seen);
            let unseen: Vec<&[u8]> = unseen
                .into_iter()
                .map(|change| changes[change].as_slice())
                .collect();
            if !unseen.is_empty() {
                L::receive_all(document, &unseen)?;
            }

            changes.push(L::edit_and_encode(document, &transaction.patches)?);
            is_seen[index] = true;
        }

        let (mut document, is_seen) = replicas.swap_remove(0);
        let rest: Vec<&[u8]> = (0..changes.len())
            .filter(|change| !is_seen[*change])
            .map(|change| changes[change].as_slice())
            .collect();
        if !rest.is_empty() {
            L::receive_all(&mut document, &rest)?;
        }

        check_final_text::<L>(session, &document)?;
        Ok(Self { changes, document })
    }
}

/// Returns those of `parents` and their ancestors that are not yet seen, in session order, and marks them as seen.
fn take_unseen_ancestors(session: &Session, parents: &[usize], is_seen: &mut [bool]) -> Vec<usize> {
    let mut unseen = Vec::new();
    let mut pending = parents.to_vec();
    while let Some(change) = pending.pop() {
        if !is_seen[change] {
            is_seen[change] = true;
            unseen.push(change);
            pending.extend(&session.transactions[change].parents);
        }
    }
    unseen.sort_unstable();
    unseen
}

/// Returns an error unless the document has the text with which the session ended.
pub(crate) fn check_final_text<L: Library>(
    session: &Session,
    document: &L::Document,
) -> Result<(), Error> {
    let text = L::text(document);
    let same = text == session.end;
    if same {
        Ok(())
    } else {
        Err(Error::WrongResult(format!(
            "{} bytes of text, not the {} recorded",
            text.len(),
            session.end.len()
        )))
    }
}

#[cfg(test)]
mod tests {
    use super::super::session::Transaction;
    use super::*;

    #[test]
    fn an_author_receives_exactly_the_ancestors_not_seen_before() {
        let transaction = |agent, parents: &[usize]| Transaction {
            agent,
            parents: parents.to_vec(),
            patches: Vec::new(),
        };
        let transactions = vec![
            transaction(0, &[]),
            transaction(1, &[0]),
            transaction(0, &[0]),
            transaction(1, &[1, 2]),
        ];
        let session = Session {
            transactions,
            end: String::new(),
        };

        let mut is_seen = vec![true, true, false, false];
        assert_eq!(take_unseen_ancestors(&session, &[1, 2], &mut is_seen), [2]);
        assert!(take_unseen_ancestors(&session, &[1, 2], &mut is_seen).is_empty());
    }
}
