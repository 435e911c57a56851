//! Tests of the limits of the readable encoding.

use alloc::vec;

use super::*;
use crate::NodeName;

fn readable(text: Option<String>, dropped: Option<u32>) -> ReadableRun {
    let m = ReplicaId::new(NodeName::new("m"), 1);
    ReadableRun {
        id: (m, 1),
        left: None,
        right: None,
        text,
        dropped,
    }
}

#[test]
fn a_run_is_not_longer_than_a_span() {
    let zeros = |bytes| String::from_utf8(vec![0; bytes]).unwrap();
    let too_long = readable(Some(zeros(Span::MAX_BYTES + 1)), None).into_run();
    assert_eq!(too_long, Err(Malformed::BadText));
    assert_eq!(
        readable(Some(zeros(3)), None)
            .into_run()
            .map(|run| run.chars),
        Ok(3)
    );
}

#[test]
fn a_run_has_either_a_text_or_a_dropped_length() {
    assert_eq!(
        readable(None, Some(3))
            .into_run()
            .map(|run| (run.chars, run.text)),
        Ok((3, None))
    );
    assert_eq!(readable(None, None).into_run(), Err(Malformed::BadText));
    assert_eq!(
        readable(Some("ab".into()), Some(2)).into_run(),
        Err(Malformed::BadText)
    );
}
