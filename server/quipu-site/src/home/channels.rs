//! Channels in the mode `strong`, and the commands of Pub/Sub that a home can run.
//!
//! Such a channel has the home of the key with its name. `PUBLISH` and `PUBSUB` run there, so all subscribers see one
//! order, and one site counts the subscribers of all sites. The ranges of a sharded cluster have no common home, so no
//! channel is strong there.
//!
//! A client that subscribes and then counts the subscribers can be taking a lock, as with portalocker. In the mode
//! `decisions`, the home therefore answers `PUBSUB NUMSUB` for a channel to which the asking site has a subscriber.
//! The home learns of that subscriber first, so of two such clients at least one counts both.

use quipu_crdt::NodeName;
use quipu_store::{Mode, Output, Store, glob_matches};

use super::routing::{self, Placement, WrongHome};
use crate::protocol::{Publication, TopicKind};
use crate::replication::Audience;

/// The channel on which each site tells its own clients of Redis Sentinel about a new master.
pub const SWITCH_MASTER: &[u8] = b"+switch-master";

/// Channels that are never strong, because their subscribers must outlast the home. go-redis joins both at once.
const SENTINEL_CHANNELS: [&[u8]; 2] = [SWITCH_MASTER, b"+replica-reconf-done"];

/// The homes that must know a subscription before it is confirmed.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct TopicHomes {
    /// The home of a strong channel, or of the strong prefix that contains a pattern's literal prefix.
    pub required: Option<NodeName>,
    /// The homes of other strong channels that a pattern can match. The subscription succeeds without them.
    pub optional: Vec<NodeName>,
}

/// A call of `PUBSUB`.
enum PubsubQuery<'a> {
    /// The channels of a kind that match a pattern.
    Channels(TopicKind, &'a [u8]),
    Subscribers(TopicKind, &'a [&'a [u8]]),
    Patterns,
}

impl<'a> PubsubQuery<'a> {
    fn parse(call: &'a [&'a [u8]]) -> Option<Self> {
        let [name, subcommand, args @ ..] = call else {
            return None;
        };
        if !name.eq_ignore_ascii_case(b"pubsub") {
            return None;
        }
        let pattern = args.first().copied().unwrap_or(b"*");
        match (&subcommand.to_ascii_lowercase()[..], args.len()) {
            (b"channels", 0 | 1) => Some(Self::Channels(TopicKind::Channel, pattern)),
            (b"shardchannels", 0 | 1) => Some(Self::Channels(TopicKind::ShardChannel, pattern)),
            (b"numsub", _) => Some(Self::Subscribers(TopicKind::Channel, args)),
            (b"shardnumsub", _) => Some(Self::Subscribers(TopicKind::ShardChannel, args)),
            (b"numpat", 0) => Some(Self::Patterns),
            _ => None,
        }
    }
}

/// Returns the placement of a call of `PUBLISH`, `SPUBLISH` or `PUBSUB`. Other calls run everywhere.
pub(crate) fn placement(store: &Store, call: &[&[u8]]) -> Placement {
    if let Some(message) = Publication::of_call(call) {
        return placement_of_channel(store, message.channel);
    }
    match PubsubQuery::parse(call) {
        Some(PubsubQuery::Channels(_, pattern)) => {
            placement_of_channel(store, literal_prefix(pattern))
        }
        Some(PubsubQuery::Subscribers(_, channels)) => channels
            .iter()
            .map(|channel| placement_of_channel(store, channel))
            .fold(Placement::Everywhere, Placement::and),
        Some(PubsubQuery::Patterns) => placement_of_channel(store, b""),
        None => Placement::Everywhere,
    }
}

/// Returns the placement of `PUBSUB NUMSUB` for one channel: its home in the mode `decisions`, if this site has a
/// subscriber. The module's documentation has the reason.
pub(crate) fn placement_of_numsub(store: &Store, audience: &Audience, call: &[&[u8]]) -> Placement {
    match PubsubQuery::parse(call) {
        Some(PubsubQuery::Subscribers(kind, [channel]))
            if audience.is_subscribed_here(kind, channel) =>
        {
            placement_from(store, channel, Mode::Decisions)
        }
        _ => Placement::Everywhere,
    }
}

/// Returns true if the channels of a topic have the mode `strong`, whether or not that has an effect here.
pub(crate) fn has_strong_mode(store: &Store, kind: TopicKind, name: &[u8]) -> bool {
    let channel = if kind == TopicKind::Pattern {
        literal_prefix(name)
    } else {
        name
    };
    !SENTINEL_CHANNELS.contains(&channel) && store.homes.mode_of(key_of(channel)) == Mode::Strong
}

/// Returns the other sites that are homes of a topic's strong channels.
pub(crate) fn homes_of(store: &Store, kind: TopicKind, name: &[u8]) -> TopicHomes {
    let home = |name: &[u8]| match placement_of_channel(store, name) {
        Placement::Home { site, .. } if site != store.id().node.as_str() => {
            Some(NodeName::new(&site))
        }
        _ => None,
    };
    if kind != TopicKind::Pattern {
        return TopicHomes {
            required: home(name),
            optional: Vec::new(),
        };
    }

    let literal = literal_prefix(name);
    let mut homes = TopicHomes {
        required: home(literal),
        optional: Vec::new(),
    };
    let longer = store
        .homes
        .modes()
        .filter(|(prefix, _)| prefix.starts_with(key_of(literal)));
    for site in longer.filter_map(|(prefix, _)| home(prefix)) {
        if homes.required != Some(site) && !homes.optional.contains(&site) {
            homes.optional.push(site);
        }
    }
    homes
}

/// Returns true for a valid call of `PUBLISH`, `SPUBLISH` or `PUBSUB`.
pub(super) fn is_pubsub_call(call: &[&[u8]]) -> bool {
    Publication::of_call(call).is_some() || PubsubQuery::parse(call).is_some()
}

/// Fails if a script or transaction publishes on a strong channel away from its home.
pub(crate) fn check_publication(store: &Store, call: &[&[u8]]) -> Result<(), WrongHome> {
    let Some(Publication { kind, channel, .. }) = Publication::of_call(call) else {
        return Ok(());
    };
    match homes_of(store, kind, channel).required {
        Some(home) => Err(WrongHome::Channel(home.as_str().to_owned())),
        None => Ok(()),
    }
}

/// Writes the reply to a call of `PUBSUB`. Subscriber counts include all linked sites. Lists of channels and `NUMPAT`
/// include the topics of other sites only under strong prefixes.
pub(crate) fn write_pubsub_reply(
    store: &Store,
    audience: &Audience,
    call: &[&[u8]],
    out: &mut dyn Output,
) {
    let is_strong = |name: &[u8]| placement_of_channel(store, name) != Placement::Everywhere;
    match PubsubQuery::parse(call) {
        None => out.error("ERR syntax error"),
        Some(PubsubQuery::Channels(kind, pattern)) => {
            let covers_all_sites = is_strong(literal_prefix(pattern));
            let mut names = audience.topics(kind, &|name| covers_all_sites || is_strong(name));
            names.retain(|name| glob_matches(pattern, name));
            out.array(names.len());
            for name in names {
                out.bulk(name);
            }
        }
        Some(PubsubQuery::Subscribers(kind, channels)) => {
            out.array(2 * channels.len());
            for channel in channels {
                out.bulk(channel);
                write_count(audience.subscribers(kind, channel), out);
            }
        }
        Some(PubsubQuery::Patterns) => {
            let includes = |pattern: &[u8]| is_strong(b"") || is_strong(literal_prefix(pattern));
            write_count(
                audience.count_topics(TopicKind::Pattern, &includes) as u64,
                out,
            );
        }
    }
}

/// Writes the number of clients at all linked sites that receive a message.
pub(super) fn write_receivers(audience: &Audience, message: Publication<'_>, out: &mut dyn Output) {
    let Publication { kind, channel, .. } = message;
    let local = audience.local_receivers(kind, channel);
    let remote = audience.remote_receivers(kind, channel);
    write_count(local.saturating_add(remote), out);
}

fn write_count(count: u64, out: &mut dyn Output) {
    out.integer(i64::try_from(count).unwrap_or(i64::MAX));
}

/// Returns the channel's home if the channel is strong, and otherwise `Placement::Everywhere`.
fn placement_of_channel(store: &Store, channel: &[u8]) -> Placement {
    placement_from(store, channel, Mode::Strong)
}

/// Returns the placement of a call that runs at a channel's home if the channel's mode is `from` or stronger. It runs
/// everywhere in a range, and for the channels of Sentinel.
fn placement_from(store: &Store, channel: &[u8], from: Mode) -> Placement {
    if store.is_range() || SENTINEL_CHANNELS.contains(&channel) {
        return Placement::Everywhere;
    }
    routing::placement_of_key(store, key_of(channel), from)
}

/// Returns the name that decides the mode of a channel: its own, or the key whose notifications it carries.
fn key_of(channel: &[u8]) -> &[u8] {
    let Some(rest) = channel.strip_prefix(b"__keyspace@") else {
        return channel;
    };
    let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
    rest[digits..].strip_prefix(b"__:").unwrap_or(channel)
}

/// Returns the part of a glob pattern before its first special character.
fn literal_prefix(pattern: &[u8]) -> &[u8] {
    pattern
        .split(|byte| b"*?[\\".contains(byte))
        .next()
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::TestSite;

    #[test]
    fn a_subscription_needs_the_homes_of_the_strong_channels_that_it_can_match() {
        let mut paris = TestSite::new("paris");
        paris.store.set_home(b"", "tokyo", true);
        paris.store.set_home(b"lock:eu:", "oslo", true);
        paris.store.set_mode(b"lock:", Some(Mode::Strong));
        for (kind, name, required, optional) in [
            (TopicKind::Channel, "news", "", ""),
            (TopicKind::Channel, "lock:*", "tokyo", ""),
            (TopicKind::ShardChannel, "lock:eu:1", "oslo", ""),
            (TopicKind::Channel, "__keyspace@12__:lock:1", "tokyo", ""),
            (TopicKind::Pattern, "news:*", "", ""),
            (TopicKind::Pattern, "lock:?", "tokyo", "oslo"),
            (TopicKind::Pattern, "l[a-z]*", "", "tokyo oslo"),
        ] {
            let sites = |names: &str| {
                names
                    .split_whitespace()
                    .map(NodeName::new)
                    .collect::<Vec<_>>()
            };
            let expected = TopicHomes {
                required: sites(required).pop(),
                optional: sites(optional),
            };
            assert_eq!(
                homes_of(&paris.store, kind, name.as_bytes()),
                expected,
                "{name}"
            );
        }
    }
}
