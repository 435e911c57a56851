//! Tests against RDB files that real Redis and Valkey servers have written, both intact and corrupted.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use quipu_rdb::{
    Error, Input, Item, Piece, Reader, Stream, Value, open_dump, seal_dump, type_byte,
};

fn samples() -> BTreeMap<String, Vec<u8>> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/samples");
    let paths = fs::read_dir(directory)
        .unwrap()
        .map(|file| file.unwrap().path());
    let files = paths.filter(|path| path.extension().is_some_and(|kind| kind == "rdb"));
    files
        .map(|path| {
            (
                path.file_stem().unwrap().to_str().unwrap().to_owned(),
                fs::read(path).unwrap(),
            )
        })
        .collect()
}

/// Returns the values of an RDB file, each raw and decoded. A large collection comes in several pieces. A value that
/// cannot be decoded is `None`.
fn read(file: &[u8]) -> Result<Vec<(Piece, Option<Value>)>, Error> {
    let mut reader = Reader::new(Input::new(file))?;
    let mut values = Vec::new();
    while let Some(item) = reader.next_item()? {
        if let Item::Value(piece) = item {
            let value = Value::read(&piece.content, reader.version(), 0);
            values.push((piece, value));
        }
    }
    Ok(values)
}

/// Formats a value without the parts that differ between servers: timestamps, expiries of fields and element order.
fn canonical_text(value: Value) -> String {
    match value {
        Value::Set(texts) => {
            let mut texts: Vec<_> = texts
                .iter()
                .map(<[u8]>::escape_ascii)
                .map(|text| text.to_string())
                .collect();
            texts.sort_unstable();
            format!("{texts:?}")
        }
        Value::Hash(texts, _) => {
            let texts: Vec<_> = texts
                .iter()
                .map(|text| text.escape_ascii().to_string())
                .collect();
            let pairs: BTreeMap<_, _> = texts
                .as_chunks()
                .0
                .iter()
                .map(|[name, value]| (name, value))
                .collect();
            format!("{pairs:?}")
        }
        Value::SortedSet(texts, scores) => {
            let members: BTreeMap<_, _> = texts
                .iter()
                .map(|text| text.escape_ascii().to_string())
                .zip(scores)
                .collect();
            format!("{members:?}")
        }
        Value::Stream(mut stream) => {
            // Redis 6.2 does not write these.
            (stream.added, stream.removed) = (0, (0, 0));
            for group in &mut stream.groups {
                group.read = None;
                group
                    .pending
                    .iter_mut()
                    .for_each(|pending| pending.time = 0);
                group.consumers.iter_mut().for_each(|(_, time)| *time = 0);
            }
            format!("{stream:?}")
        }
        other => format!("{other:?}"),
    }
}

#[test]
fn the_files_of_all_versions_have_the_same_values() {
    let mut first: Option<BTreeMap<_, _>> = None;
    for (name, file) in samples() {
        let values = read(&file).unwrap().into_iter().map(|(piece, value)| {
            let value = canonical_text(
                value.unwrap_or_else(|| panic!("{name}: {}", piece.key.escape_ascii())),
            );
            (
                (piece.database, String::from_utf8(piece.key).unwrap()),
                (piece.expiry, value),
            )
        });
        let mut values: BTreeMap<_, _> = values.collect();
        for key in ["fields", "fields:large"] {
            values.remove(&(0, key.to_owned()));
        }
        assert_eq!(values.len(), 17, "{name}: {:?}", values.keys());
        assert_eq!(
            first.get_or_insert_with(|| values.clone()),
            &values,
            "{name}"
        );
    }
}

#[test]
#[ignore = "slow: many corrupt inputs"]
fn corruption_is_detected() {
    let mut rng = fastrand::Rng::with_seed(1);
    for (name, file) in samples() {
        for at in (0..file.len()).step_by(7) {
            let mut corrupt = file.clone();
            corrupt[at] ^= 1 << rng.u8(..8);
            // The first nine bytes hold the version, and another version can be valid too.
            assert!(read(&corrupt).is_err() || at < 9, "{name}: byte {at}");
            assert!(
                matches!(read(&file[..at]), Err(Error::Incomplete(_))),
                "{name}: the first {at} bytes"
            );
        }
        // Decoding a corrupt value must not panic.
        for (piece, _) in read(&file).unwrap() {
            for _ in 0..300 {
                let mut content = piece.content.clone();
                for _ in 0..rng.usize(1..4) {
                    let at = rng.usize(..content.len());
                    content[at] = rng.u8(..);
                }
                content.truncate(content.len() - rng.usize(..3).min(content.len() - 1));
                let _ = Value::read(&content, 80, 0);
            }
        }
    }
}

#[test]
fn streams_are_written_as_they_were_read() {
    for (name, file) in samples() {
        for (piece, value) in read(&file).unwrap() {
            let Some(Value::Stream(stream)) = value else {
                continue;
            };
            let mut content = vec![type_byte::STREAM_2];
            stream.write_to(&mut content);
            assert_eq!(
                Value::read(&content, 10, 0),
                Some(Value::Stream(stream)),
                "{name}: {:?}",
                piece.key
            );
        }
    }
    // A stream that needs several listpacks.
    let mut stream = Stream {
        last: (900, 0),
        added: 900,
        ..Stream::default()
    };
    for ms in 1..=900 {
        stream.entries.push(((ms, 0), 2));
        stream
            .texts
            .push(if ms % 7 == 0 { b"other" } else { b"name" });
        stream.texts.push(&vec![b'x'; usize::try_from(ms).unwrap()]);
    }
    let mut content = vec![type_byte::STREAM_2];
    stream.write_to(&mut content);
    assert_eq!(Value::read(&content, 10, 0), Some(Value::Stream(stream)));
}

#[test]
fn a_large_collection_comes_in_pieces() {
    let mut file = b"REDIS0010\x04\x04hash".to_vec();
    quipu_rdb::put_number(&mut file, 100_000);
    for number in 0..100_000 {
        quipu_rdb::put_text(&mut file, format!("field {number}").as_bytes());
        quipu_rdb::put_text(&mut file, format!("the value of {number}").as_bytes());
    }
    file.extend([0xff, 0, 0, 0, 0, 0, 0, 0, 0]);
    let pieces = read(&file).unwrap();
    assert!(pieces.len() > 2);
    let mut fields = 0;
    for (at, (piece, value)) in pieces.iter().enumerate() {
        assert_eq!(
            (piece.continues, piece.has_more),
            (at > 0, at + 1 < pieces.len())
        );
        let Some(Value::Hash(texts, _)) = value else {
            panic!("{value:?}")
        };
        fields += texts.len() / 2;
    }
    assert_eq!(fields, 100_000);
}

#[test]
fn commands_are_read_between_annotations() {
    let file = b"#TS:1700000000\r\n*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n\n*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$4\r\n\r\n\r\n\r\n";
    let mut input = Input::new(&file[..]);
    let mut next = || {
        input
            .command()
            .unwrap()
            .map(|args| args.iter().map(<[u8]>::to_vec).collect::<Vec<_>>())
    };
    assert_eq!(next().unwrap(), [b"SELECT".to_vec(), b"0".to_vec()]);
    assert_eq!(
        next().unwrap(),
        [b"SET".to_vec(), b"k".to_vec(), b"\r\n\r\n".to_vec()]
    );
    assert_eq!(next(), None);
    let mut truncated = Input::new(&file[..file.len() - 3]);
    assert!(
        truncated.command().is_ok() && matches!(truncated.command(), Err(Error::Incomplete(40)))
    );
    assert!(matches!(
        Input::new(&b"GET / HTTP/1.1\r\n"[..]).command(),
        Err(Error::Corrupt(..))
    ));
}

#[test]
fn a_dump_has_a_checksum() {
    let dump = seal_dump(vec![type_byte::STRING, 1, b'x'], 10);
    assert_eq!(open_dump(&dump), Some((&[0, 1, b'x'][..], 10)));
    assert!((0..dump.len()).all(|at| open_dump(&dump[..at]).is_none()));
}

/// Returns a file of Redis 8.10 with these records, and without a checksum.
fn file_with(records: &[&[u8]]) -> Vec<u8> {
    [b"REDIS0015", &records.concat()[..], &[255], &[0; 8]].concat()
}

#[test]
fn keys_are_read_behind_a_slot_import_or_their_metadata() {
    let with_metadata = file_with(&[
        b"\xfc\x07\0\0\0\0\0\0\0",
        b"\xf3\x01name\x02\x09\0",
        b"\0\x01k\x01v",
    ]);
    let importing = include_bytes!("samples/slot-import.bin");
    for (file, expiry) in [(&with_metadata[..], Some(7)), (importing, None)] {
        let (piece, value) = read(file).unwrap().remove(0);
        assert_eq!((&piece.key[..], piece.expiry), (&b"k"[..], expiry));
        assert_eq!(value, Some(Value::String(b"v".to_vec())));
    }

    let mut reader = Reader::new(Input::new(&with_metadata[..])).unwrap();
    assert!(matches!(reader.next_item(), Ok(Some(Item::Foreign { .. }))));
}

#[test]
fn hashes_with_templates_become_plain_hashes() {
    let (names, values) = (b"\x02\x01a\x01b", b"\x01x\x01y");
    let packed_names = b"\x0d\x0d\0\0\0\x02\0\x81a\x02\x81b\x02\xff";
    // The template has the ID 7.
    let packed_values = b"\x0f\x0f\0\0\0\x03\0\x07\x01\x81x\x02\x81y\x02\xff";
    let plain = Value::read(b"\x04\x02\x01a\x01x\x01b\x01y", 15, 0).unwrap();

    let files: [&[&[u8]]; 4] = [
        &[b"\x1d\x01k\x01", names, packed_values],
        &[b"\x1f\x01k\0", packed_names, values],
        &[b"\xf2\x07", names, b"\x1e\x01k", packed_values],
        &[b"\xf2\x07", names, b"\x20\x01k\x07", values],
    ];
    for records in files {
        assert_eq!(
            read(&file_with(records)).unwrap()[0].1.as_ref(),
            Some(&plain)
        );
    }

    let without_template = file_with(&[b"\x1e\x01k", packed_values]);
    assert!(matches!(read(&without_template), Err(Error::Corrupt(..))));
    let with_one_name = file_with(&[b"\x1d\x01k\x01\x01\x01a", packed_values]);
    assert_eq!(read(&with_one_name).unwrap()[0].1, None);
}
