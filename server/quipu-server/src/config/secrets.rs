//! The file with the cluster's secrets. It has two while one replaces the other.

use std::io;
use std::path::{Path, PathBuf};

use sha2::{Digest, Sha256};

/// The reason why a file of secrets cannot be used. No message shows its content.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SecretFileError {
    #[error("cannot read `{0}`: {1}")]
    Read(PathBuf, io::Error),
    #[error("`{0}` has no secret: write one with `openssl rand -hex 32`")]
    Empty(PathBuf),
    #[error(
        "line {1} of `{0}` is not a secret: write one per line, in ASCII, with a letter or digit, and without spaces or quotes"
    )]
    Line(PathBuf, usize),
}

/// Reads one secret from each line that is neither empty nor a comment.
///
/// Anything but a single word is refused, because a remark must not become a secret that is easy to guess.
pub(crate) fn read(path: &Path) -> Result<Vec<String>, SecretFileError> {
    let text = quipu_text_file::read(path)
        .map_err(|error| SecretFileError::Read(path.to_owned(), error))?;
    let lines = text.lines().map(str::trim);

    let mut secrets = Vec::new();
    for (line, number) in lines.zip(1..) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        if !is_secret(line) {
            return Err(SecretFileError::Line(path.to_owned(), number));
        }
        secrets.push(line.to_owned());
    }

    if secrets.is_empty() {
        return Err(SecretFileError::Empty(path.to_owned()));
    }
    Ok(secrets)
}

/// False for a remark, for a word in quotes, and for decoration such as `---` or the fence of a Markdown block.
fn is_secret(line: &str) -> bool {
    line.bytes().all(|byte| byte.is_ascii_graphic())
        && line.bytes().any(|byte| byte.is_ascii_alphanumeric())
        && !["\"", "'", "`", "~~~"]
            .iter()
            .any(|it| line.starts_with(it))
}

/// Returns the first four digits of a secret's SHA-256. They tell secrets apart, and are too few to confirm a guess.
pub(super) fn id(secret: &str) -> String {
    let hash = Sha256::digest(secret.as_bytes());
    hex::encode(&hash[..2])
}
