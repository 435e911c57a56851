//! The channels of one WebSocket, and their requests.
//!
//! Requests run in order, and the socket is not read meanwhile, so none of them waits in a queue. Only two
//! kinds of work get a [worker](SocketWorker): watching keys, and an outbox, which may wait for its home.
//!
//! A channel's *watch* is the task that sends it the changes of its keys. A *comparison* requests the part of a state
//! that the client's version lacks.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use axum::body::{Body, Bytes, to_bytes};
use axum::extract::Request;
use axum::http::header::AUTHORIZATION;
use axum::http::{HeaderMap, HeaderValue, Method, Response, StatusCode};
use axum::response::IntoResponse;
use serde_json::json;
use tokio::sync::mpsc::{self, Sender};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::lines::{InputLine, Tag, Verb, parse};
use super::worker::SocketWorker;
use crate::http::endpoint::{HttpCall, decode, parse_json};
use crate::http::events::{self, Keys};
use crate::http::gateway::Gateway;
use crate::http::guard::Prepaid;
use crate::http::problem::Problem;
use crate::http::timeouts::{MAX_BODY, check_body};
use crate::http::token::Grant;
use crate::http::watch::{CHUNK, Framing, Watch, WatchUpdate};
use crate::tasks::spawn;

const MAX_CHANNELS: usize = 100;

/// The maximum size of a line without its body, in bytes. It is also the limit of a line before the first `auth`.
const MAX_HEAD: usize = 64 << 10;

/// The largest delta that is remembered so that it is not sent back to its writer, in bytes of base64.
const MAX_ECHO: usize = 4 << 10;

const EVENTS: &str = "/v1/events";
const STATES: &str = "/v1/states/";
const SOURCES: &str = "/v1/sources/";
const PRESENCE: &str = "/v1/presence/";

/// A channel: the state of one browser tab on a shared socket.
#[derive(Default)]
struct SocketChannel {
    /// The headers of the handshake, with the channel's credential.
    headers: HeaderMap,
    grant: Option<Arc<Grant>>,
    max_body: usize,
    /// The path and the generation for the verb `delta`.
    selected: Option<(String, String)>,
    /// The number of further comparisons that are already charged to the rate limit.
    prepaid: usize,
    watch: Option<Sender<WatchUpdate>>,
    /// The worker that runs the batches of the channel's [outbox](crate::http::sources).
    outbox: Option<SocketWorker>,
    /// The task of the latest batch of the outbox.
    batch: Option<JoinHandle<()>>,
}

/// The status and the body of a reply.
struct SocketReply(StatusCode, Bytes);

/// All channels of one socket, and the replies that are not sent yet.
pub(super) struct SocketChannels {
    gateway: Gateway,
    /// The headers of the handshake.
    headers: HeaderMap,
    channels: BTreeMap<u32, SocketChannel>,
    /// The replies to the current message. They are sent together.
    replies: Vec<u8>,
    output: Sender<Bytes>,
}

impl SocketChannels {
    pub(super) const fn new(gateway: Gateway, headers: HeaderMap, output: Sender<Bytes>) -> Self {
        Self {
            gateway,
            headers,
            channels: BTreeMap::new(),
            replies: Vec::new(),
            output,
        }
    }

    pub(super) fn is_watching(&self) -> bool {
        self.channels
            .values()
            .any(|channel| channel.live_watch().is_some())
    }

    /// Returns the size of the longest line that any channel may send.
    pub(super) fn max_line(&self) -> usize {
        MAX_HEAD
            + self
                .channels
                .values()
                .map(|channel| channel.max_body)
                .max()
                .unwrap_or(0)
    }

    /// Executes a line, and queues its reply. Breaks if the line is not a request.
    pub(super) async fn execute(&mut self, line: InputLine) -> ControlFlow<()> {
        let (InputLine::Whole(text) | InputLine::TooLong(text)) = &line;
        let Some((tag, verb)) = parse(text) else {
            return ControlFlow::Break(());
        };

        let outcome = match line {
            InputLine::Whole(_) => self.dispatch(tag, verb).await,
            InputLine::TooLong(_) => Err(self.reject_long_line(tag)),
        };
        match outcome {
            Ok(Some(reply)) => self.reply_with(&reply.line(tag)),
            Ok(None) => {}
            Err(problem) => {
                let reply = SocketReply::of_problem(&self.gateway, problem).await;
                self.reply_with(&reply.line(tag));
            }
        }

        if self.replies.len() >= CHUNK {
            self.flush().await;
        }
        ControlFlow::Continue(())
    }

    /// Queues a line for the next [`Self::flush`].
    pub(super) fn reply_with(&mut self, line: &[u8]) {
        self.replies.extend_from_slice(line);
    }

    pub(super) async fn flush(&mut self) {
        if !self.replies.is_empty() {
            // The socket ends together with the receiver.
            let _ = self
                .output
                .send(std::mem::take(&mut self.replies).into())
                .await;
        }
    }

    fn reject_long_line(&mut self, tag: Tag) -> Problem {
        // The line may have been a `select`, and later deltas must not go to the previous state.
        if let Some(channel) = self.channels.get_mut(&tag.channel) {
            channel.selected = None;
        }
        Problem::of_reply(&format!(
            "TOOLARGE a line may have {} bytes",
            self.max_line()
        ))
    }

    /// Executes a request, and returns its reply. Returns `None` if it has no reply, or if a worker sends it.
    async fn dispatch(&mut self, tag: Tag, verb: Verb<'_>) -> Result<Option<SocketReply>, Problem> {
        match verb {
            Verb::Auth { credential } => {
                return self.authenticate(tag.channel, credential).await.map(Some);
            }
            Verb::Close => {
                self.channels.remove(&tag.channel);
                return Ok(None);
            }
            _ => {}
        }

        let Self {
            gateway,
            channels,
            output,
            ..
        } = self;
        let channel = channels.get_mut(&tag.channel);
        let channel =
            channel.ok_or_else(|| bad_request("the channel is not open", "send `auth` first"))?;

        let reply = match verb {
            Verb::Watch { keys } => channel.watch(gateway, tag.channel, keys, output).await?,
            Verb::Unwatch { keys } => channel.unwatch(keys).await?,
            Verb::Post { path, body } if path.starts_with(SOURCES) => {
                let request = channel.request(path, body.to_owned())?;
                channel.submit(gateway, tag, request, output)?;
                return Ok(None);
            }
            Verb::Post { path, body } if path.starts_with(STATES) || path.starts_with(PRESENCE) => {
                SocketReply::for_request(gateway, channel.request(path, body.to_owned())?).await
            }
            Verb::Compare {
                path,
                version,
                generation,
            } if path.starts_with(STATES) => {
                channel.compare(gateway, path, version, generation).await?
            }
            Verb::Select { path, generation } => {
                channel.selected = Some((path.to_owned(), generation.to_owned()));
                return Ok(None);
            }
            Verb::Delta { delta } => channel.upload(gateway, delta).await?,
            _ => {
                return Err(bad_request(
                    "a socket has no such verb or path",
                    "see the WebSocket in the manual's reference of the HTTP API",
                ));
            }
        };
        Ok(Some(reply))
    }

    /// Opens a channel, or gives it a new credential. A refused credential changes nothing. A different
    /// credential ends the channel's watch, unless the old and the new one are tokens of the same user.
    async fn authenticate(
        &mut self,
        number: u32,
        credential: &str,
    ) -> Result<SocketReply, Problem> {
        if self.channels.len() >= MAX_CHANNELS && !self.channels.contains_key(&number) {
            return Err(bad_request(
                &format!("a socket may have {MAX_CHANNELS} channels"),
                "close some tabs",
            ));
        }

        let mut headers = self.headers.clone();
        if !credential.is_empty() {
            let header = HeaderValue::try_from(format!("Bearer {credential}"));
            headers.insert(AUTHORIZATION, header.map_err(|_| Problem::no_password())?);
        }
        let clearance = self
            .gateway
            .admit(&request(&headers, EVENTS, String::new())?)
            .await?;

        let channel = self.channels.entry(number).or_default();
        match (&channel.grant, &clearance.grant, channel.live_watch()) {
            (Some(old), Some(new), Some(watch)) if old.claims().user == new.claims().user => {
                // A watch that has ended meanwhile has notified the client.
                let _ = watch.send(WatchUpdate::Token(Arc::clone(new))).await;
            }
            _ if channel.headers == headers => {}
            // The watch belongs to another user.
            _ => channel.watch = None,
        }

        channel.headers = headers;
        channel.grant = clearance.grant;
        channel.max_body = clearance.max_body.unwrap_or(MAX_BODY).min(MAX_BODY);
        Ok(SocketReply::DONE)
    }
}

impl SocketChannel {
    fn live_watch(&self) -> Option<&Sender<WatchUpdate>> {
        self.watch.as_ref().filter(|watch| !watch.is_closed())
    }

    fn request(&self, path: &str, body: String) -> Result<Request, Problem> {
        request(&self.headers, path, body)
    }

    fn parse_keys(&self, keys: &str) -> Result<Keys, Problem> {
        check_body(keys.as_bytes(), Some(self.max_body))?;
        parse_json(keys.as_bytes())
    }

    /// Adds keys to the channel's watch, and starts the watch if none is running.
    async fn watch(
        &mut self,
        gateway: &Gateway,
        number: u32,
        keys: &str,
        output: &Sender<Bytes>,
    ) -> Result<SocketReply, Problem> {
        let clearance = gateway.admit(&self.request(EVENTS, String::new())?).await?;
        let call = HttpCall::without_path(gateway.caller.clone(), clearance.grant);
        let interest = self.parse_keys(keys)?.for_socket(&call).await?;

        let watch = match self.live_watch() {
            Some(watch) => watch.clone(),
            None => self.start_watch(gateway, number, output).await?,
        };

        let (done, outcome) = oneshot::channel();
        let _ = watch.send(WatchUpdate::Add(interest, done)).await;
        outcome
            .await
            .unwrap_or_else(|_| Err(Problem::of_reply("UNBLOCKED the watch has ended")))?;
        Ok(SocketReply::DONE)
    }

    /// Starts a watch without keys. The client gets the line `ended` when it ends, for whatever reason.
    async fn start_watch(
        &mut self,
        gateway: &Gateway,
        number: u32,
        output: &Sender<Bytes>,
    ) -> Result<Sender<WatchUpdate>, Problem> {
        let worker = SocketWorker::start(gateway)?.gateway;
        let mut login = self.request(EVENTS, String::new())?;
        login.extensions_mut().insert(Prepaid);
        let grant = worker.admit(&login).await?.grant;

        let (updates, receiver) = mpsc::channel(2);
        let framing = Framing::Lines {
            channel: number,
            connection: gateway.client.id,
        };
        let watch = Watch::new(grant, framing, output.clone(), receiver);
        let end = events::start(&worker.caller, watch).await?;

        let output = output.clone();
        spawn(async move {
            let _ = end.await;
            output.send(format!("{number} 0 ended\n").into()).await
        });
        Ok(self.watch.insert(updates).clone())
    }

    async fn unwatch(&self, keys: &str) -> Result<SocketReply, Problem> {
        let subjects = self.parse_keys(keys)?.subjects();
        if let Some(watch) = self.live_watch() {
            let _ = watch.send(WatchUpdate::Remove(subjects)).await;
        }
        Ok(SocketReply::DONE)
    }

    /// Runs a batch of the outbox on the channel's worker, which sends the reply. Fails while the previous batch runs.
    fn submit(
        &mut self,
        gateway: &Gateway,
        tag: Tag,
        request: Request,
        output: &Sender<Bytes>,
    ) -> Result<(), Problem> {
        if self
            .batch
            .as_ref()
            .is_some_and(|batch| !batch.is_finished())
        {
            return Err(Problem::of_reply(
                "UNBLOCKED the previous batch of this channel is still running",
            ));
        }

        let worker = self.outbox.take().filter(SocketWorker::is_alive);
        let worker = worker.map_or_else(|| SocketWorker::start(gateway), Ok)?;
        let gateway = self.outbox.insert(worker).gateway.clone();
        let output = output.clone();
        self.batch = Some(spawn(async move {
            let reply = SocketReply::for_request(&gateway, request).await;
            output.send(reply.line(tag).into()).await
        }));
        Ok(())
    }

    /// Requests the changes of a state that `version` lacks. As with the keys of an event stream, several comparisons
    /// count as one request for the rate limit.
    async fn compare(
        &mut self,
        gateway: &Gateway,
        path: &str,
        version: &str,
        generation: &str,
    ) -> Result<SocketReply, Problem> {
        let generation = if generation.is_empty() {
            None
        } else {
            Some(generation)
        };
        let body = json!({ "version": version, "generation": generation });
        let mut request = self.request(path, body.to_string())?;

        if self.prepaid > 0 {
            self.prepaid -= 1;
            request.extensions_mut().insert(Prepaid);
            return Ok(SocketReply::for_request(gateway, request).await);
        }

        let reply = SocketReply::for_request(gateway, request).await;
        if reply.0 != StatusCode::TOO_MANY_REQUESTS {
            self.prepaid = events::KEYS_PER_REQUEST - 1;
        }
        Ok(reply)
    }

    /// Joins a delta into the selected state. The reply has no body if the state has changed and its generation is
    /// the selected one.
    async fn upload(&self, gateway: &Gateway, delta: &str) -> Result<SocketReply, Problem> {
        let selected = self
            .selected
            .as_ref()
            .filter(|(path, _)| path.starts_with(STATES));
        let (path, generation) =
            selected.ok_or_else(|| bad_request("no state is selected", "send `select` first"))?;

        if delta.len() <= MAX_ECHO
            && let Some(watch) = self.live_watch()
        {
            let key = decode(&path[STATES.len()..]);
            // If the watch is busy, the writer only gets its own delta back.
            let _ = watch.try_send(WatchUpdate::Uploaded {
                key,
                delta: delta.to_owned(),
            });
        }

        let request = self.request(
            path,
            json!({ "delta": delta, "generation": generation }).to_string(),
        )?;
        let reply = SocketReply::for_request(gateway, request).await;
        let is_usual = reply.1 == format!(r#"{{"news":true,"generation":"{generation}"}}"#);
        Ok(if is_usual { SocketReply::DONE } else { reply })
    }
}

impl SocketReply {
    const DONE: Self = Self(StatusCode::NO_CONTENT, Bytes::new());

    async fn for_request(gateway: &Gateway, request: Request) -> Self {
        Self::from_response(gateway.respond(request).await).await
    }

    async fn of_problem(gateway: &Gateway, problem: Problem) -> Self {
        let response = problem.into_response();
        gateway.count_error(&response);
        Self::from_response(response).await
    }

    async fn from_response(response: Response<Body>) -> Self {
        let (head, body) = response.into_parts();
        // The body is in memory already.
        Self(
            head.status,
            to_bytes(body, usize::MAX).await.unwrap_or_default(),
        )
    }

    /// Returns the reply as a line. JSON without indentation has no line feeds.
    fn line(&self, Tag { channel, id }: Tag) -> Vec<u8> {
        let mut line = format!("{channel} {id} {}", self.0.as_u16()).into_bytes();
        if !self.1.is_empty() {
            line.push(b' ');
            line.extend_from_slice(&self.1);
        }
        line.push(b'\n');
        line
    }
}

fn request(headers: &HeaderMap, path: &str, body: String) -> Result<Request, Problem> {
    let mut request = Request::new(Body::from(body));
    *request.method_mut() = Method::POST;
    *request.uri_mut() = path
        .parse()
        .map_err(|_| bad_request("the path is not valid", "percent-encode the key"))?;
    *request.headers_mut() = headers.clone();
    Ok(request)
}

fn bad_request(detail: &str, hint: &str) -> Problem {
    Problem::new(StatusCode::BAD_REQUEST, detail, hint)
}
