//! Reading the parts of a snapshot from the chunks of its object.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE;
use serde_json::Value;
use sha2::{Digest, Sha256};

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
    meta: Value,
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
            meta,
            count: 0,
            digest: Sha256::new(),
            buffer: Vec::new(),
            taken: 0,
        }
    }

    /// Returns the first part without reading ahead, or `None` if the object was removed meanwhile.
    pub(super) async fn first_part(&mut self) -> Result<Option<Vec<u8>>, NatsError> {
        while let Some(chunk) = self.chunks.read_one().await? {
            self.add(&chunk.payload);
            if let Some(part) = self.take_part() {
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
            if let Some(part) = self.take_part() {
                return Ok(Some(part));
            }
            if Some(self.count) >= self.meta["chunks"].as_u64() {
                break;
            }
            for chunk in Box::pin(traffic.wait(self.chunks.read())).await? {
                self.add(&chunk.payload);
            }
        }

        // Clients of NATS differ in the padding.
        let expected = self.meta["digest"]
            .as_str()
            .map(|digest| digest.trim_end_matches('='));
        if expected
            .is_some_and(|expected| expected != format_digest(&self.digest).trim_end_matches('='))
        {
            return Err(NatsError::new(
                "the snapshot in NATS is damaged: its digest is wrong",
            ));
        }
        Ok(None)
    }

    fn add(&mut self, chunk: &[u8]) {
        self.count += 1;
        self.digest.update(chunk);
        self.buffer.drain(..std::mem::take(&mut self.taken));
        self.buffer.extend_from_slice(chunk);
    }

    fn take_part(&mut self) -> Option<Vec<u8>> {
        let (length, rest) = self.buffer[self.taken..].split_first_chunk()?;
        let part = rest.get(..u32::from_le_bytes(*length) as usize)?;
        self.taken += length.len() + part.len();
        Some(part.to_vec())
    }
}
