//! The signatures of all messages that servers send through NATS.
//!
//! A signature is a header with an HMAC of the subject and the payload for each of the sender's secrets.

use std::sync::{Arc, Mutex};

use async_nats::{HeaderMap, Message};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use ring::digest::{Context, Digest, SHA256};
use tokio::sync::watch;

use super::api::StreamMessage;
use super::keyring::{Key, Keyring, Lookup, OwnKeys};
use crate::config::Config;
use crate::error::StartError;
use crate::tasks::lock;

/// The metadata field of a cluster whose shared log has required signatures. It outlives the access to the keyring.
pub(crate) const SIGNED: &[u8] = b"\0signed log";

const HEADER: &str = "Quipu-Mac";

/// The maximum number of tags in a signature.
const MAX_TAGS: usize = 8;

/// The keys of a process, which all its connections share.
#[derive(Default)]
pub(crate) struct Signer {
    state: Mutex<SignerState>,
    reloads: watch::Sender<()>,
    /// The turn to change the keyring. Without it, all shards would race to make the same change.
    pub(super) turn: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct SignerState {
    own: OwnKeys,
    /// The newest keyring that the process has seen.
    keyring: Option<Keyring>,
    is_admitted: bool,
    /// True if the process must not use the log while NATS withholds the keyring.
    insists_on_keyring: bool,
}

/// The judgement of a stored message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Validity {
    Valid,
    /// It is valid, unless the keyring has changed since it was read.
    Provisional,
    Invalid,
}

impl Signer {
    pub(crate) fn new(config: &Config) -> Arc<Self> {
        let signer = Self::default();
        signer.set_secrets(config);
        Arc::new(signer)
    }

    /// Like [`Signer::new`], but first reads the file of secrets.
    pub(crate) fn load(config: &Config) -> Result<Arc<Self>, StartError> {
        let mut config = config.clone();
        config.read_secret_file()?;
        Ok(Self::new(&config))
    }

    pub(crate) fn set_secrets(&self, config: &Config) {
        lock(&self.state)
            .own
            .replace(config.secrets().map(Key::of).collect());
        self.reloads.send_replace(());
    }

    pub(crate) fn watch_secrets(&self) -> watch::Receiver<()> {
        self.reloads.subscribe()
    }

    /// Returns the headers of a message. There are none without a secret.
    pub(crate) fn sign(&self, subject: &str, payload: &[u8]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        let keys = self.active_keys();
        if !keys.is_empty() {
            let digest = digest(subject, payload);
            let tags = keys
                .iter()
                .map(|key| STANDARD_NO_PAD.encode(key.tag(digest.as_ref())));
            headers.insert(HEADER, tags.collect::<Vec<_>>().join(" "));
        }
        headers
    }

    /// Returns true if a message that is not stored may be used.
    pub(crate) fn accepts(&self, message: &Message) -> bool {
        if !self.requires_signatures() {
            return true;
        }
        let signature = signature(message.headers.as_ref());
        self.active_keys()
            .iter()
            .any(verifier(&message.subject, &message.payload, &signature))
    }

    pub(crate) fn requires_signatures(&self) -> bool {
        lock(&self.state)
            .keyring
            .as_ref()
            .is_some_and(Keyring::requires_signatures)
    }

    /// Judges a stored message by the known keyring.
    pub(super) fn judge(&self, stream: &str, message: &StreamMessage) -> Validity {
        if !self.has_secret() {
            return Validity::Valid;
        }

        let is_signed_by = verifier(&message.subject, &message.payload, &message.signature);
        let state = lock(&self.state);
        match &state.keyring {
            Some(keyring) if keyring.is_history(stream, message.sequence, &is_signed_by) => {
                Validity::Valid
            }
            Some(keyring) if keyring.requires_signatures() && !is_signed_by(&keyring.current) => {
                Validity::Invalid
            }
            _ if state.own.listed.first().is_some_and(&is_signed_by) => Validity::Valid,
            _ => Validity::Provisional,
        }
    }

    /// Interprets the record in NATS, and adopts its keyring. Also returns the keys with which it has done so.
    pub(super) fn look_up(&self, stored: Option<&[u8]>) -> (Lookup, OwnKeys) {
        let mut state = lock(&self.state);
        let lookup = state.own.look_up(stored, state.keyring.as_ref());
        state.is_admitted = !matches!(lookup, Lookup::Retired | Lookup::Foreign);
        if let Lookup::Open(keyring, _) = &lookup {
            state.keyring = Some(keyring.clone());
        }
        (lookup, state.own.clone())
    }

    /// Returns true if the process has looked for the keyring, and was not refused.
    pub(super) fn is_admitted(&self) -> bool {
        lock(&self.state).is_admitted
    }

    pub(super) fn has_keyring(&self) -> bool {
        lock(&self.state).keyring.is_some()
    }

    pub(crate) fn insist_on_keyring(&self, insists: bool) {
        lock(&self.state).insists_on_keyring = insists;
    }

    /// Returns true if the process has a secret, insists on a keyring, and has not seen one.
    pub(super) fn lacks_keyring(&self) -> bool {
        let state = lock(&self.state);
        state.insists_on_keyring && !state.own.listed.is_empty() && state.keyring.is_none()
    }

    pub(crate) fn has_secret(&self) -> bool {
        !lock(&self.state).own.listed.is_empty()
    }

    /// Returns the current key and the listed ones. A message with all their tags is valid before and after a rotation.
    fn active_keys(&self) -> Vec<Key> {
        let state = lock(&self.state);
        let current = state.keyring.as_ref().map(|keyring| &keyring.current);
        let others = state.own.listed.iter().filter(|key| Some(*key) != current);
        current
            .into_iter()
            .chain(others)
            .take(MAX_TAGS)
            .cloned()
            .collect()
    }
}

/// Returns the signature in some headers, or an empty text.
pub(super) fn signature(headers: Option<&HeaderMap>) -> String {
    headers
        .and_then(|headers| headers.get(HEADER))
        .map(ToString::to_string)
        .unwrap_or_default()
}

/// Returns a function that tells whether a key has signed a message.
fn verifier(subject: &str, payload: &[u8], signature: &str) -> impl Fn(&Key) -> bool + use<> {
    let digest = digest(subject, payload);
    let tags = signature.split(' ').take(MAX_TAGS);
    let tags: Vec<_> = tags
        .filter_map(|tag| STANDARD_NO_PAD.decode(tag).ok())
        .collect();
    move |key| tags.iter().any(|tag| key.verifies(digest.as_ref(), tag))
}

fn digest(subject: &str, payload: &[u8]) -> Digest {
    let mut context = Context::new(&SHA256);
    // No subject contains a space.
    for part in [subject.as_bytes(), b" ", payload] {
        context.update(part);
    }
    context.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signature_is_bound_to_its_secret_subject_and_payload() {
        let config = Config {
            secret: Some("one".to_owned()),
            ..Config::default()
        };
        let signature = signature(Some(&Signer::new(&config).sign("to", b"text")));
        let is_valid =
            |secret, subject, payload| verifier(subject, payload, &signature)(&Key::of(secret));

        assert!(is_valid("one", "to", b"text"));
        assert!(!is_valid("two", "to", b"text"));
        assert!(!is_valid("one", "other", b"text"));
        assert!(!is_valid("one", "to", b"next"));
    }
}
