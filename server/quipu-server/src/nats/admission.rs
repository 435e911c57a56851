//! Reading and changing the [keyring](super::keyring): the last message of a stream of its own.

use axum::body::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};

use super::api::{ConditionalWrite, JetStream, StreamMessage, WriteOutcome};
use super::error::{FailureKind, NatsError};
use super::keyring::{Extents, Keyring, Lookup, OwnKeys, Record};
use super::provision;
use super::risks::Risk;
use super::signer::Validity;
use crate::slots::Range;

/// The last part of the names of the stream and its subject.
pub(super) const REGISTER: &str = "keys";

/// The number of attempts to change the keyring while other servers do so too.
const ATTEMPTS: usize = 8;

/// The number of streams whose positions are requested at the same time.
const CONCURRENT_REQUESTS: usize = 32;

const CANNOT_READ: &str = "cannot read the keyring in NATS";
const CANNOT_WRITE: &str = "cannot store the keyring in NATS";

const AWAITS_MEMBERS: &str = "the shared log admits servers with any secret until all members have been linked: start \
    or forget those that are down";

/// The facts about a site that decide how it may change the keyring.
#[derive(Clone, Copy)]
pub(crate) struct Standing {
    pub(crate) range: Option<Range>,
    pub(crate) claim: Claim,
    /// True if all members of its range sign their messages.
    pub(crate) is_upgraded: bool,
}

/// The reason why a site may create the keyring. A stranger must not do so for an older log, or it would lock out the
/// members.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Claim {
    /// It does not follow the log yet.
    None,
    /// Its log has never had a message. That suffices if the same holds for all ranges.
    EmptyLog,
    /// It follows the log, but lacks a link to some member. That does not suffice.
    Unlinked,
    /// It has proven its secret to all other members.
    Linked,
}

/// The keyring as a process has found it.
struct Fetched {
    lookup: Lookup,
    own: OwnKeys,
    revision: u64,
}

/// Reads the keyring. Fails if this process lacks a current secret.
pub(super) async fn refresh(api: &JetStream) -> Result<(), NatsError> {
    Box::pin(fetch(api)).await.map(drop)
}

/// Like [`refresh`], unless the process is already admitted.
pub(super) async fn admit(api: &JetStream) -> Result<(), NatsError> {
    if api.signer.is_admitted() {
        Ok(())
    } else {
        refresh(api).await
    }
}

/// Empties the payloads of the messages that no member has sent. Their positions stay, so they leave no gap.
pub(super) async fn screen(
    api: &JetStream,
    stream: &str,
    messages: &mut [StreamMessage],
) -> Result<(), NatsError> {
    if messages
        .iter()
        .all(|message| api.signer.judge(stream, message) == Validity::Valid)
    {
        return Ok(());
    }

    refresh(api).await?;
    for message in messages {
        if api.signer.judge(stream, message) == Validity::Invalid {
            message.payload = Bytes::new();
            let warning = format!(
                "a message on {} was ignored, because it is not signed with the cluster's secret: stop its sender",
                message.subject.escape_debug()
            );
            api.set_warning(Risk::Stranger, Some(warning));
        }
    }
    Ok(())
}

/// Like [`refresh`], but also creates, restores or changes the keyring if that is due. If NATS refuses that, the site
/// [may work on](tolerate).
pub(super) async fn maintain(api: &JetStream, standing: Standing) -> Result<(), NatsError> {
    match Box::pin(update(api, standing)).await {
        Err(error) if matches!(error.kind, FailureKind::Denied | FailureKind::Refused) => {
            tolerate(api, &error)
        }
        result => result,
    }
}

async fn update(api: &JetStream, standing: Standing) -> Result<(), NatsError> {
    let _turn = api.signer.turn.lock().await;
    for _ in 0..ATTEMPTS {
        let Some(Fetched {
            lookup,
            own,
            revision,
        }) = fetch(api).await?
        else {
            return Ok(());
        };
        let Some(record) = next_record(api, lookup, &own, standing).await? else {
            if api.signer.lacks_keyring() {
                check_writable(api).await?;
            }

            let is_open = api.signer.has_secret() && !api.signer.has_keyring();
            let awaits_members =
                is_open && standing.is_upgraded && standing.claim == Claim::Unlinked;
            api.set_warning(
                Risk::Keyring,
                awaits_members.then(|| AWAITS_MEMBERS.to_owned()),
            );
            // Another site may have founded the cluster since the lookup.
            return if is_open && standing.claim == Claim::EmptyLog {
                refresh(api).await
            } else {
                Ok(())
            };
        };

        if revision == 0 {
            provision::create_register(api, REGISTER).await?;
        }
        let (stream, subject) = api.register(REGISTER);
        let write = ConditionalWrite {
            stream: &stream,
            subject: &subject,
            after: revision,
            payload: Bytes::copy_from_slice(&record),
            is_rollup: false,
        };
        match api.store(&write, CANNOT_WRITE).await? {
            WriteOutcome::Stored(_) => {
                api.signer.look_up(Some(&record));
                api.set_warning(Risk::Keyring, None);
                return Ok(());
            }
            WriteOutcome::Conflict(_) => {}
            WriteOutcome::Full => {
                let error = NatsError::new(format!("{CANNOT_WRITE}: the storage is full"));
                return Err(error.with_kind(FailureKind::Refused));
            }
        }
    }
    Ok(())
}

/// Fails if NATS would refuse a keyring. A site that joins cannot create one, and would not notice otherwise.
async fn check_writable(api: &JetStream) -> Result<(), NatsError> {
    provision::create_register(api, REGISTER).await?;
    let (_, subject) = api.register(REGISTER);
    api.probe(&subject, CANNOT_WRITE).await.map(drop)
}

/// Returns the record that should replace the stored one, if any.
async fn next_record(
    api: &JetStream,
    lookup: Lookup,
    own: &OwnKeys,
    standing: Standing,
) -> Result<Option<Vec<u8>>, NatsError> {
    let Standing {
        range,
        claim,
        is_upgraded,
    } = standing;
    let (mut keyring, record) = match (lookup, own.listed.first()) {
        (Lookup::Open(keyring, record), _) => (keyring, record),
        (Lookup::Lost(mut keyring), _) => {
            keyring.shrink_to(&fetch_extents(api, range).await?);
            (keyring, Record::default())
        }
        (Lookup::Missing, Some(key)) => {
            let keyring = Keyring::new(key.clone());
            let is_founder =
                claim == Claim::EmptyLog && !has_older_log(api, range, &keyring).await?;
            if !is_founder && claim != Claim::Linked {
                return Ok(None);
            }
            (keyring, Record::default())
        }
        _ => return Ok(None),
    };

    let before = keyring.clone();
    if is_upgraded && claim != Claim::None && !keyring.requires_signatures() {
        let [log, _] = api.streams_of(range);
        keyring.upgraded.insert(log);
        if !has_older_log(api, range, &keyring).await? {
            keyring.require_signatures(&fetch_extents(api, range).await?);
        }
    }
    if let Some(successor) = own.successor(&keyring, &record) {
        keyring.rotate(successor.clone(), &fetch_extents(api, range).await?);
    }

    let recipients = own.recipients(&keyring, &record);
    if keyring == before && record.is_for(&recipients) {
        return Ok(None);
    }
    keyring.generation = keyring.generation.saturating_add(1);
    let record = keyring.encrypt(&recipients).map(Some);
    record
        .ok_or_else(|| NatsError::new(format!("{CANNOT_WRITE}: the system has no random numbers")))
}

/// Returns `None` for a NATS user whose permissions do not cover the keyring.
async fn fetch(api: &JetStream) -> Result<Option<Fetched>, NatsError> {
    if api.is_keyring_denied.get() && !api.signer.lacks_keyring() {
        return Ok(None);
    }

    let (stream, subject) = api.register(REGISTER);
    let message = match api.last_message(&stream, &subject, CANNOT_READ).await {
        Err(error) if error.kind == FailureKind::NoStream => None,
        Err(error) if error.kind == FailureKind::Denied && !api.signer.has_keyring() => {
            tolerate(api, &error)?;
            api.is_keyring_denied.set(true);
            return Ok(None);
        }
        result => result?,
    };

    let (lookup, own) = api
        .signer
        .look_up(message.as_ref().map(|message| &message.payload[..]));
    let (cause, kind) = match lookup {
        Lookup::Retired => ("has retired this one", FailureKind::WrongSecret),
        // Whoever can write to NATS could otherwise stop all members.
        Lookup::Foreign if api.signer.has_keyring() => {
            ("now needs another one", FailureKind::Excluded)
        }
        Lookup::Foreign if own.listed.is_empty() => ("needs one", FailureKind::WrongSecret),
        Lookup::Foreign => ("needs another one", FailureKind::WrongSecret),
        _ => {
            let revision = message.map_or(0, |message| message.sequence);
            return Ok(Some(Fetched {
                lookup,
                own,
                revision,
            }));
        }
    };
    let error = NatsError::new(format!(
        "this server does not have the cluster's secret: the shared log `{}` {cause}; add the current secret to \
         --secret-file, or give a separate cluster its own log (nats://HOST:PORT/NAME)",
        api.name
    ));
    Err(error.with_kind(kind))
}

/// Turns a refusal of NATS into a warning. Fails instead if the process must not work without a keyring.
fn tolerate(api: &JetStream, error: &NatsError) -> Result<(), NatsError> {
    if api.signer.lacks_keyring() {
        let (stream, subject) = api.register(REGISTER);
        let error = NatsError::new(format!(
            "the shared log would admit servers with any secret: allow the stream {stream} (1 MB) and the subject \
             {subject} in NATS; {error}"
        ));
        return Err(error.with_kind(FailureKind::NoKeyring));
    }

    let warning = format!("the shared log may admit servers without the current secret: {error}");
    api.set_warning(Risk::Keyring, api.signer.has_secret().then_some(warning));
    Ok(())
}

/// Returns true if some range has messages, and is not known to be upgraded.
async fn has_older_log(
    api: &JetStream,
    range: Option<Range>,
    keyring: &Keyring,
) -> Result<bool, NatsError> {
    for [log, _] in all_streams(api, range) {
        if !keyring.upgraded.contains(&log) && !fetch_extent(api, log).await?.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

async fn fetch_extents(api: &JetStream, range: Option<Range>) -> Result<Extents, NatsError> {
    let streams = all_streams(api, range)
        .flatten()
        .chain([api.register(super::layout::REGISTER).0]);
    let requests = stream::iter(streams).map(|stream| fetch_extent(api, stream));
    Box::pin(requests.buffered(CONCURRENT_REQUESTS).try_concat()).await
}

/// Returns the extent of one stream, unless it has never had a message, or this user cannot use it.
async fn fetch_extent(api: &JetStream, stream: String) -> Result<Extents, NatsError> {
    let is_optional = stream == api.register(super::layout::REGISTER).0;
    let info = match Box::pin(api.find_stream(&stream, CANNOT_WRITE)).await {
        Err(error) if error.kind == FailureKind::Denied && is_optional => None,
        result => result?,
    };
    let number = |name: &str| info.as_ref()?["state"][name].as_u64();
    let extent = number("first_seq").zip(number("last_seq").filter(|last| *last > 0));
    Ok(extent
        .map(|(first, last)| (stream, first..=last))
        .into_iter()
        .collect())
}

/// Returns the log and the bucket of each range in the cluster of `range`.
fn all_streams(api: &JetStream, range: Option<Range>) -> impl Iterator<Item = [String; 2]> {
    let count = range.map_or(1, |range| range.count);
    (0..count).map(move |number| api.streams_of(range.map(|_| Range { number, count })))
}
