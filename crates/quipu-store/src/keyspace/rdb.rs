//! The content of a key in the simplest encodings of Redis 7.0, for `DUMP` and `SAVE`.

use quipu_rdb::{mark, put_number, put_text};

use super::content::Content;
use crate::causal::History;
use crate::types::{Fields, HllShares, Kind, List, Members, SortedSet, Stream};

/// Adds the mark of a type, the key if a file needs it there, and the content as readers see it.
pub(crate) fn put_content(bytes: &mut Vec<u8>, content: Content<'_>, key: Option<&[u8]>, history: &History) {
    let begin = bytes.len();
    bytes.push(mark::STRING);
    if let Some(key) = key {
        put_text(bytes, key);
    }
    match content.kind() {
        None | Some(Kind::String) => {
            put_text(bytes, &content.visible(history).to_bytes().unwrap_or_default());
        }
        Some(Kind::List) => {
            let list = content.part::<List>().into_iter().flat_map(|list| list.range(0..usize::MAX));
            bytes[begin] = mark::LIST;
            put_texts(bytes, &list.collect::<Vec<_>>());
        }
        Some(Kind::Set) => {
            let set = content.part::<Members>().into_iter().flat_map(Members::names);
            bytes[begin] = mark::SET;
            put_texts(bytes, &set.collect::<Vec<_>>());
        }
        Some(Kind::Hash) => {
            let hash = content.part::<Fields>().into_iter().flat_map(|fields| fields.pairs(history));
            let pairs: Vec<_> = hash.collect();
            bytes[begin] = mark::HASH;
            put_number(bytes, pairs.len() as u64);
            for (name, value) in pairs {
                put_text(bytes, name);
                put_text(bytes, &value);
            }
        }
        Some(Kind::SortedSet) => {
            let set = content.part::<SortedSet>().into_iter().flat_map(|set| set.range(0..usize::MAX));
            let members: Vec<_> = set.collect();
            bytes[begin] = mark::SCORES;
            put_number(bytes, members.len() as u64);
            for (member, score) in members {
                put_text(bytes, member);
                bytes.extend(score.to_le_bytes());
            }
        }
        Some(Kind::Stream) => {
            bytes[begin] = mark::STREAM_2;
            content.part::<Stream>().map(Stream::dumped).unwrap_or_default().write_to(bytes);
        }
        Some(_) => {
            put_text(bytes, &content.part::<HllShares>().map(HllShares::to_bytes).unwrap_or_default());
        }
    }
}

/// Adds texts after their number.
fn put_texts(bytes: &mut Vec<u8>, texts: &[impl AsRef<[u8]>]) {
    put_number(bytes, texts.len() as u64);
    for text in texts {
        put_text(bytes, text.as_ref());
    }
}
