//! Reading the parts of a snapshot from the chunks of its object.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE;
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::api::StreamMessage;
use super::error::NatsError;
use super::reader::StreamReader;
use super::traffic::Traffic;

/// Returns a digest as a meta message has it.
pub(super) fn format_digest(digest: &Sha256) -> String {
    format!("SHA-256={}", URL_SAFE.encode(digest.clone().finalize()))
}

/// An object that consists of parts, each after its length.
pub(super) struct ObjectReader {
    chunks: StreamReader,
    progress: ObjectProgress,
}

/// The part of an object that was read. Another connection can continue from it.
#[derive(Default)]
pub(crate) struct ObjectProgress {
    meta: Value,
    /// The sequence number of the latest chunk.
    position: u64,
    /// The number of parts that were returned.
    parts: u64,
    /// The number and the digest of the chunks so far.
    count: u64,
    digest: Sha256,
    /// The received bytes, of which the first `taken` were returned.
    buffer: Vec<u8>,
    taken: usize,
}

impl ObjectReader {
    pub(super) fn new(chunks: StreamReader, meta: Value) -> Self {
        Self {
            chunks,
            progress: ObjectProgress {
                meta,
                ..ObjectProgress::default()
            },
        }
    }

    /// Continues where another reader has stopped. Returns false unless that has returned this many parts of this object.
    pub(super) fn resume(&mut self, progress: ObjectProgress, parts: u64) -> bool {
        let is_same =
            progress.meta["nuid"] == self.progress.meta["nuid"] && progress.parts == parts;
        if is_same {
            self.chunks.seek(progress.position);
            self.progress = progress;
        }
        is_same
    }

    /// Returns the progress, if it goes beyond the first part.
    pub(super) fn into_progress(self) -> Option<ObjectProgress> {
        (self.progress.parts > 1).then_some(self.progress)
    }

    /// Returns the first part without reading ahead, or `None` if the object was removed meanwhile.
    pub(super) async fn first_part(&mut self) -> Result<Option<Vec<u8>>, NatsError> {
        while let Some(chunk) = self.chunks.read_one().await? {
            self.progress.add(&chunk);
            if let Some(part) = self.progress.take_part() {
                return Ok(Some(part));
            }
        }
        Ok(None)
    }

    /// Returns the next part. At the end, verifies the digest and returns `None`.
    pub(super) async fn next_part(
        &mut self,
        traffic: &Traffic,
    ) -> Result<Option<Vec<u8>>, NatsError> {
        loop {
            if let Some(part) = self.progress.take_part() {
                return Ok(Some(part));
            }
            if Some(self.progress.count) >= self.progress.meta["chunks"].as_u64() {
                break;
            }
            for chunk in Box::pin(traffic.wait(self.chunks.read())).await? {
                self.progress.add(&chunk);
            }
        }

        // Clients of NATS differ in the padding.
        let expected = self.progress.meta["digest"]
            .as_str()
            .map(|digest| digest.trim_end_matches('='));
        if expected.is_some_and(|expected| {
            expected != format_digest(&self.progress.digest).trim_end_matches('=')
        }) {
            return Err(NatsError::new(
                "the snapshot in NATS is damaged: its digest is wrong",
            ));
        }
        Ok(None)
    }
}

impl ObjectProgress {
    fn add(&mut self, chunk: &StreamMessage) {
        self.position = chunk.sequence;
        self.count += 1;
        self.digest.update(&chunk.payload);
        self.buffer.drain(..std::mem::take(&mut self.taken));
        self.buffer.extend_from_slice(&chunk.payload);
    }

    fn take_part(&mut self) -> Option<Vec<u8>> {
        let (length, rest) = self.buffer[self.taken..].split_first_chunk()?;
        let part = rest.get(..u32::from_le_bytes(*length) as usize)?;
        self.taken += length.len() + part.len();
        self.parts += 1;
        Some(part.to_vec())
    }
}
