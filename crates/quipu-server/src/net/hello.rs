//! The beginning of a link on the port for clients, and the proof that a site knows the cluster's secret.

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

use crate::net::resp::{Request, parse};

/// The command with which a site begins a link.
pub(crate) const COMMAND: &[u8] = b"QUIPU.LINK";

/// The encoded beginning of the command.
const BEGINNING: &[u8] = b"*2\r\n$10\r\nQUIPU.LINK\r\n";

/// Returns the encoded first message of another site, if the input begins with one.
pub(crate) fn first_message(input: &[u8]) -> Option<Vec<u8>> {
    if !input.starts_with(BEGINNING) {
        return None;
    }
    match parse(input, true) {
        Request::Command(args, _) => Some(args[1].to_vec()),
        _ => None,
    }
}

/// Answers a challenge. Only sites with the same secret give the same answer. `binding` belongs to one encrypted connection, so
/// nobody between the sites can pass on the answer.
pub(crate) fn proof(secret: Option<&str>, challenge: u128, site: &str, binding: &[u8]) -> Vec<u8> {
    let mut code =
        Hmac::<Sha256>::new_from_slice(secret.unwrap_or_default().as_bytes()).expect("any length will do");
    code.update(&challenge.to_le_bytes());
    code.update(site.as_bytes());
    code.update(binding);
    code.finalize().into_bytes().to_vec()
}
