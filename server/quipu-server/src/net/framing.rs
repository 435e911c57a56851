//! The wire format of connections between servers: the framing of messages.
//!
//! To *frame* a message is to prefix it with its length, as a little-endian `u32`. This is unrelated to the frames of
//! changes in the WAL.

use std::io;
use std::time::Duration;

use quipu_site::Reason;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

/// Time without a single byte after which a site counts as disconnected. A message may take longer.
pub(crate) const SILENCE_TIMEOUT: Duration = Duration::from_secs(5);

/// Memory that is allocated before the content of a message arrives, in bytes.
const INITIAL_CAPACITY: usize = 64 << 10;

/// Sends a message, however long that takes. Missing heartbeats end the link if the other end is gone.
pub(crate) async fn send(
    writer: &mut (impl AsyncWrite + Unpin),
    message: &impl Serialize,
) -> io::Result<()> {
    let message = postcard::to_vec(message).map_err(io::Error::other)?;
    writer.write_all(&frame(Vec::new(), &message)?).await?;
    writer.flush().await
}

/// Appends a length-prefixed message to `bytes`. Fails if its length does not fit into a `u32`.
pub(crate) fn frame(bytes: Vec<u8>, message: &[u8]) -> io::Result<Vec<u8>> {
    frame_with(bytes, |mut bytes| {
        bytes.extend_from_slice(message);
        bytes
    })
}

/// Like [`frame`], but `append` encodes the message in place, which saves a copy.
pub(crate) fn frame_with(
    mut bytes: Vec<u8>,
    append: impl FnOnce(Vec<u8>) -> Vec<u8>,
) -> io::Result<Vec<u8>> {
    bytes.extend_from_slice(&[0; 4]);
    let begin = bytes.len();
    let mut bytes = append(bytes);

    let length = u32::try_from(bytes.len() - begin).map_err(io::Error::other)?;
    bytes[begin - 4..begin].copy_from_slice(&length.to_le_bytes());
    Ok(bytes)
}

/// Receives a message of at most `max_length` bytes.
pub(crate) async fn receive<T: DeserializeOwned>(
    reader: &mut (impl AsyncRead + Unpin),
    max_length: usize,
) -> io::Result<T> {
    let content = receive_bytes(reader, max_length).await?;
    postcard::from_bytes(&content)
        .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

/// Receives the encoded content of a message. Fails if it exceeds `max_length` bytes, or if no byte arrives for
/// [`SILENCE_TIMEOUT`].
pub(crate) async fn receive_bytes(
    reader: &mut (impl AsyncRead + Unpin),
    max_length: usize,
) -> io::Result<Vec<u8>> {
    let length = read(reader, 4).await?.as_slice().read_u32_le().await? as usize;
    if length > max_length {
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            "a message that is too long",
        ));
    }
    read(reader, length).await
}

/// Reads exactly this many bytes. Memory is allocated as bytes arrive, not for the announced length.
async fn read(reader: &mut (impl AsyncRead + Unpin), length: usize) -> io::Result<Vec<u8>> {
    let mut content = Vec::with_capacity(length.min(INITIAL_CAPACITY));
    let mut rest = reader.take(length as u64);
    while content.len() < length {
        if with_timeout(rest.read_buf(&mut content)).await? == 0 {
            return Err(io::Error::new(
                io::ErrorKind::UnexpectedEof,
                "the connection was closed",
            ));
        }
    }
    Ok(content)
}

/// Limits one step to [`SILENCE_TIMEOUT`], such as a connection attempt or the arrival of the next byte.
pub(crate) async fn with_timeout<T>(step: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout(SILENCE_TIMEOUT, step).await.unwrap_or_else(|_| {
        let message = format!("no answer for {} seconds", SILENCE_TIMEOUT.as_secs());
        Err(io::Error::new(io::ErrorKind::TimedOut, message))
    })
}

/// Returns the error for a message that cannot be decoded.
pub(crate) fn corrupt_message() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "a damaged message")
}

/// Converts the reason for ending a link to an error. Its kind is `InvalidInput` if the reason must be sent to the
/// other site.
pub(crate) fn link_error(reason: Reason) -> io::Error {
    let kind = if reason.is_for_both {
        io::ErrorKind::InvalidInput
    } else {
        io::ErrorKind::Other
    };
    io::Error::new(kind, reason.text)
}

#[cfg(test)]
mod tests {
    use tokio::io::duplex;
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_message_may_take_long_but_silence_ends_the_link() {
        let (mut near, mut far) = duplex(1);
        let slow = async {
            for byte in [4, 0, 0, 0, 3, b'a', b'b', b'c'] {
                sleep(SILENCE_TIMEOUT / 2).await;
                near.write_all(&[byte]).await.unwrap();
            }
        };
        let (received, ()) = tokio::join!(receive::<String>(&mut far, 100), slow);
        assert_eq!(received.unwrap(), "abc");
        assert_eq!(
            receive::<String>(&mut far, 100).await.unwrap_err().kind(),
            io::ErrorKind::TimedOut
        );
    }
}
