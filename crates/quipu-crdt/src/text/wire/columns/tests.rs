//! Tests of columns, the byte sequences in the encoding of a text, and of compressed (*packed*) ones that are corrupt
//! or expand too much.

use super::*;

fn written(column: &[u8], max_ratio: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    write(column, max_ratio, &mut bytes);
    bytes
}

fn read_all(bytes: &[u8], max_ratio: usize) -> Result<Vec<u8>, Malformed> {
    let mut input = Input::new(bytes);
    let column = read(max_ratio, &mut input)?.into_owned();
    input.finish().map(|()| column)
}

fn is_packed(bytes: &[u8]) -> bool {
    bytes[0] & 1 == 1
}

#[test]
fn a_column_is_compressed_if_it_shrinks_within_the_maximum_ratio() {
    let mut at_max_ratio = 0;
    let mut same_length = 0;

    for len in (0..100).chain((100..600).step_by(7)) {
        let some_numbers: Vec<u8> = (0..len)
            .map(|at| [0, 3, 1, 4, 1, 5, 9][at * at % 7])
            .collect();
        let no_repetition: Vec<u8> = (0..=u8::MAX).cycle().take(len).collect();
        for column in [vec![0; len], some_numbers, no_repetition] {
            let packed = compress_to_vec(&column, LEVEL).len();
            for max_ratio in [1, 2, 3, NUMBERS, 5, TEXT] {
                let bytes = written(&column, max_ratio);
                let shorter = packed < len && len <= max_ratio * packed;
                assert_eq!(
                    is_packed(&bytes),
                    shorter,
                    "{len} bytes, {packed} packed, {max_ratio}"
                );
                assert_eq!(read_all(&bytes, max_ratio), Ok(column.clone()));
                at_max_ratio += u32::from(shorter && len == max_ratio * packed);
                same_length += u32::from(len == packed);
            }
        }
    }

    assert!(at_max_ratio > 0 && same_length > 0, "the limits were tried");
}

#[test]
fn a_column_is_its_length_and_its_bytes() {
    assert_eq!(written(b"abc", TEXT), [6, b'a', b'b', b'c']);
    assert_eq!(read_all(&[6, b'a', b'b'], TEXT), Err(Malformed::Truncated));
    assert_eq!(read_all(&[], TEXT), Err(Malformed::Truncated));
}

#[test]
fn an_invalid_compressed_column_is_rejected() {
    let column: Vec<u8> = (0..50).cycle().take(2000).collect();
    let packed = compress_to_vec(&column, LEVEL);
    let encoded = |size: usize, packed: &[u8]| {
        let mut bytes = Vec::new();
        write_number(((size as u64) << 1) | 1, &mut bytes);
        write_number(packed.len() as u64, &mut bytes);
        bytes.extend_from_slice(packed);
        bytes
    };

    let enough = column.len() / packed.len() + 1;
    assert_eq!(read_all(&encoded(2000, &packed), enough), Ok(column));

    let with_more = [&packed[..], &[0]].concat();
    let cut = &packed[..packed.len() - 1];
    for (what, bytes, max_ratio) in [
        (
            "it expands more than may be",
            encoded(2000, &packed),
            enough / 2,
        ),
        ("it expands to less", encoded(2001, &packed), enough),
        ("it expands to more", encoded(1999, &packed), enough),
        (
            "something comes after it",
            encoded(2000, &with_more),
            enough,
        ),
        ("its end is missing", encoded(2000, cut), enough),
    ] {
        assert_eq!(
            read_all(&bytes, max_ratio),
            Err(Malformed::Compressed),
            "{what}"
        );
    }
}
