//! Maelstrom's error codes, and their mapping to [`ErrorKind`].
//!
//! After a **definite** error the request did not happen and never will. After an indefinite one it may have happened;
//! see [`ErrorKind::is_definite`]. Codes outside the table are application-defined. Maelstrom treats them as
//! indefinite, and so does [`kind_of_code`].

use quipu_node::ErrorKind;

/// Every kind with its code on the wire and its name, in the order of the codes.
pub const ERROR_CODES: [(ErrorKind, i64, &str); 11] = [
    (ErrorKind::Timeout, 0, "timeout"),
    (ErrorKind::NodeNotFound, 1, "node-not-found"),
    (ErrorKind::NotSupported, 10, "not-supported"),
    (
        ErrorKind::TemporarilyUnavailable,
        11,
        "temporarily-unavailable",
    ),
    (ErrorKind::Malformed, 12, "malformed-request"),
    (ErrorKind::Crash, 13, "crash"),
    (ErrorKind::Abort, 14, "abort"),
    (ErrorKind::KeyDoesNotExist, 20, "key-does-not-exist"),
    (ErrorKind::KeyAlreadyExists, 21, "key-already-exists"),
    (ErrorKind::PreconditionFailed, 22, "precondition-failed"),
    (ErrorKind::TransactionConflict, 30, "txn-conflict"),
];

/// The code of a kind on the wire.
pub const fn code_of(kind: ErrorKind) -> i64 {
    row(kind).1
}

/// The name of a kind, as Maelstrom writes it.
pub const fn name_of(kind: ErrorKind) -> &'static str {
    row(kind).2
}

/// The kind of a code. Returns `None` for a code outside the table; such an error is indefinite.
pub fn kind_of_code(code: i64) -> Option<ErrorKind> {
    ERROR_CODES
        .iter()
        .find(|row| row.1 == code)
        .map(|row| row.0)
}

const fn row(kind: ErrorKind) -> (ErrorKind, i64, &'static str) {
    let index = match kind {
        ErrorKind::Timeout => 0,
        ErrorKind::NodeNotFound => 1,
        ErrorKind::NotSupported => 2,
        ErrorKind::TemporarilyUnavailable => 3,
        ErrorKind::Malformed => 4,
        ErrorKind::Crash => 5,
        ErrorKind::Abort => 6,
        ErrorKind::KeyDoesNotExist => 7,
        ErrorKind::KeyAlreadyExists => 8,
        ErrorKind::PreconditionFailed => 9,
        ErrorKind::TransactionConflict => 10,
    };
    ERROR_CODES[index]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_is_its_own_inverse() {
        for (kind, code, name) in ERROR_CODES {
            assert_eq!(
                (code_of(kind), name_of(kind), kind_of_code(code)),
                (code, name, Some(kind))
            );
        }
        for code in [-1, 2, 15, 23, 1000, i64::MAX] {
            assert_eq!(kind_of_code(code), None);
        }
    }

    #[test]
    fn only_timeout_and_crash_are_indefinite() {
        let indefinite: Vec<i64> = ERROR_CODES
            .iter()
            .filter(|row| !row.0.is_definite())
            .map(|row| row.1)
            .collect();
        assert_eq!(indefinite, [0, 13]);
    }
}
