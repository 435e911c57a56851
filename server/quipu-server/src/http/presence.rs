//! `/v1/presence`: the pages that are currently viewing a key, each with a value such as a name or a cursor.
//!
//! Nothing is stored. Each message is published on a channel of the key, which reaches all sites, and becomes the data
//! of an event unchanged. The server adds a message when a page's *stream*, the connection on which it receives events,
//! opens and when it closes.

use std::rc::Rc;

use axum::http::Method;
use quipu_site::{Publication, TopicKind};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::caller::HttpClient;
use super::endpoint::{Done, Endpoint, HttpCall};
use super::error::AccessError;
use super::json::Text;
use super::problem::Problem;
use super::sources::parse_client_name;
use super::token::{Grant, Right};
use crate::registry::DeliveryTime;
use crate::server::quotas::Account;
use crate::server::{Server, ServerHandle};

/// The prefix of the Pub/Sub channel of a key's presence.
const PREFIX: &[u8] = b"quipu:presence:";

/// The maximum size of a message, in bytes.
const MAX_MESSAGE: usize = 4 << 10;

pub(super) fn endpoint() -> Endpoint {
    let summary =
        "Tell the clients that watch the presence at a key about this client. Nothing is stored.";
    Endpoint::new(Method::POST, "/v1/presence/{key}", summary, publish)
}

/// A client's value.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Announcement {
    /// The random id of the page, as in its request for events.
    client: String,
    /// A number that grows with each value, so that receivers can ignore late ones.
    number: u64,
    value: Value,
}

/// An event about a client at a key.
#[derive(Serialize, JsonSchema)]
pub(super) struct PresenceEvent {
    /// The key.
    presence: Text,
    client: String,
    /// The claim `sub` of the client's token.
    #[serde(skip_serializing_if = "Option::is_none")]
    user: Option<String>,
    #[serde(flatten)]
    change: PresenceChange,
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "PresenceNews")]
enum PresenceChange {
    Value { number: u64, value: Value },
    Joined { joined: bool },
    Left { left: bool },
}

async fn publish(
    call: HttpCall,
    Announcement {
        client,
        number,
        value,
    }: Announcement,
) -> Result<Done, Problem> {
    call.require(Right::Read, call.key())?;
    parse_client_name(client.as_bytes())?;

    let user = call.grant().and_then(|grant| grant.claims().user.clone());
    let change = PresenceChange::Value { number, value };
    let message = json!(PresenceEvent {
        presence: Text(call.key().to_vec()),
        client,
        user,
        change
    })
    .to_string();
    if message.len() > MAX_MESSAGE {
        return Err(Problem::of_reply(&format!(
            "TOOLARGE a presence may take {MAX_MESSAGE} bytes"
        )));
    }

    call.run_unchecked(&[b"PUBLISH", &channel_of(call.key()), message.as_bytes()])
        .await
        .map(|_| Done)
}

fn channel_of(key: &[u8]) -> Vec<u8> {
    [PREFIX, key].concat()
}

/// Returns a message as the data of an event, or `None` unless it looks like a JSON object on one line. Any Redis
/// client can publish on the channel.
pub(super) fn data_of(message: &[u8]) -> Option<&str> {
    str::from_utf8(message)
        .ok()
        .filter(|text| text.starts_with('{') && !text.contains(['\r', '\n']))
}

/// The presence of a page at a key while its stream is open. Dropping it announces the end, unless the page has
/// another stream for the key.
pub(super) struct Presence {
    server: ServerHandle,
    key: Vec<u8>,
    client: String,
    user: Option<String>,
}

impl Presence {
    /// Subscribes a stream to the presence at a key, and announces the page.
    pub(super) fn begin(
        caller: &mut HttpClient,
        key: &[u8],
        client: &str,
        grant: Option<&Grant>,
    ) -> Result<Self, AccessError> {
        let server = &mut *caller.server.borrow_mut();
        caller
            .session
            .subscribe(server, &channel_of(key))
            .map_err(AccessError::SubscriptionDenied)?;

        let user = grant.and_then(|grant| grant.claims().user.clone());
        let presence = Self {
            server: Rc::clone(&caller.server),
            key: key.into(),
            client: client.into(),
            user,
        };
        server.quotas.open_stream(presence.account());
        presence.announce(server, PresenceChange::Joined { joined: true });
        Ok(presence)
    }

    /// Unsubscribes from the key's channel, and ends the presence while the stream stays open.
    pub(super) fn end(self, caller: &mut HttpClient) {
        caller
            .session
            .unsubscribe(&mut caller.server.borrow_mut(), &channel_of(&self.key));
    }

    /// Announces that the page has joined once more, so that the other pages repeat their values.
    pub(super) fn announce_again(&self) {
        self.announce(
            &mut self.server.borrow_mut(),
            PresenceChange::Joined { joined: true },
        );
    }

    fn account(&self) -> Account {
        Account::Presence {
            user: self.user.clone(),
            client: self.client.clone(),
            key: self.key.clone(),
        }
    }

    fn announce(&self, server: &mut Server, change: PresenceChange) {
        let event = PresenceEvent {
            presence: Text(self.key.clone()),
            client: self.client.clone(),
            user: self.user.clone(),
            change,
        };
        let message = json!(event).to_string();
        let publication = Publication {
            kind: TopicKind::Channel,
            channel: &channel_of(&self.key),
            payload: message.as_bytes(),
        };

        let shard = server.shards.first_mut();
        shard.publish(&mut server.global, publication, DeliveryTime::AtOnce);
        shard.request_commit();
    }
}

impl Drop for Presence {
    fn drop(&mut self) {
        // A page opens its next stream before it closes the previous one, so only its last stream announces the end.
        if let Ok(mut server) = self.server.try_borrow_mut()
            && server.quotas.close_stream(&self.account())
        {
            self.announce(&mut server, PresenceChange::Left { left: true });
        }
    }
}
