//! Tests of the record file, truncated and corrupt at every byte.

use std::fs;

use super::*;

/// A temporary directory that is deleted with the test.
struct Directory(tempfile::TempDir);

impl Directory {
    fn new(test: &str) -> Self {
        Self(tempfile::TempDir::with_prefix(test).expect("a temporary directory can be made"))
    }

    fn open(&self) -> io::Result<(RecordFile, Vec<Record>)> {
        RecordFile::open(self.0.path(), &NodeId::new("n1"))
    }

    fn file(&self) -> PathBuf {
        self.0.path().join("n1.records")
    }
}

fn record(text: &str) -> Record {
    Record(text.into())
}

/// Writes three frames, of one, two and one records, and returns all records. A *frame* of this file holds the records
/// that are synced together.
fn write_sample(directory: &Directory) -> Vec<Record> {
    let (mut file, recovered) = directory.open().expect("no file is no error");
    assert_eq!(recovered, []);
    assert!(!directory.file().exists(), "nothing was to be written yet");
    file.append(&[record("a")]).expect("it can be written");
    file.append(&[record(""), record("bcd")])
        .expect("it can be written");
    file.append(&[record("ef")]).expect("it can be written");
    ["a", "", "bcd", "ef"].map(record).into()
}

#[test]
fn records_are_recovered_in_order_and_can_be_appended_to() {
    let directory = Directory::new("order");
    let mut expected = write_sample(&directory);
    let (mut file, recovered) = directory.open().expect("it can be read");
    assert_eq!(recovered, expected);
    file.append(&[record("g")]).expect("it can be written");
    expected.push(record("g"));
    assert_eq!(directory.open().expect("it can be read").1, expected);
}

#[test]
fn a_torn_write_is_dropped_whole_and_overwritten_by_the_next() {
    let directory = Directory::new("torn");
    let all = write_sample(&directory);
    let bytes = fs::read(directory.file()).expect("it is there");
    for length in 0..bytes.len() {
        fs::write(directory.file(), &bytes[..length]).expect("it can be written");
        let (mut file, recovered) = directory.open().expect("a broken end is no damage");
        // Records that were synced together are recovered together.
        assert!(
            [0, 1, 3].contains(&recovered.len()) && all.starts_with(&recovered),
            "{length}: {recovered:?}"
        );
        file.append(&[record("new")]).expect("it can be written");
        let again = directory.open().expect("it is sound again").1;
        assert_eq!(
            again,
            [recovered, vec![record("new")]].concat(),
            "cut at {length}"
        );
    }
}

#[test]
fn corruption_before_the_end_is_an_error_with_a_hint() {
    let directory = Directory::new("damage");
    write_sample(&directory);
    let bytes = fs::read(directory.file()).expect("it is there");
    let last_frame = bytes.len() - HEADER_BYTES - 4 - 2;

    for at in 0..bytes.len() {
        let mut corrupt = bytes.clone();
        corrupt[at] ^= 0x41;
        fs::write(directory.file(), &corrupt).expect("it can be written");

        match directory.open() {
            Ok((_, recovered)) => {
                assert!(
                    at >= last_frame,
                    "damage at {at} was taken for a broken end"
                );
                assert_eq!(recovered.len(), 3);
            }
            Err(error) => {
                let text = error.to_string();
                assert!(
                    at < last_frame && text.contains("n1.records") && text.contains("remove it"),
                    "{text}"
                );
                assert_eq!(
                    fs::read(directory.file()).expect("it is there"),
                    corrupt,
                    "nothing was changed"
                );
            }
        }
    }
}

#[test]
fn path_characters_in_a_node_name_are_escaped() {
    assert_eq!(escape_file_name("n1"), "n1");
    assert_eq!(escape_file_name("../n1"), "_2e__2e__2f_n1");
}
