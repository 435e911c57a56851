//! The lines of a summary that show a wrong reply together with its request.

use quipu_maelstrom::{decode_request, in_reply_to};
use quipu_sim::{Endpoint, TraceEvent, TraceKind};

use crate::cause::culprit;
use crate::check::Checked;
use crate::history::{Answer, Options, Run, first_client};
use crate::text::printable;

/// Maximum length of a message in the summary, in characters.
const BODY_CHARS: usize = 300;

/// Shows the request and the reply of one operation that makes the run fail. Empty if no single reply is to blame.
pub(super) fn lines(options: &Options, run: &Run, checked: &Checked) -> Vec<String> {
    let Some(index) = culprit::wrong_reply(options, run, checked) else {
        return Vec::new();
    };

    let op = &run.history[index];
    let (request, reply) = bodies(options, run, index).unzip();
    let request = request.map_or_else(|| op.action.to_string(), str::to_owned);
    let reply = if op.answer == Answer::Missing {
        None
    } else {
        reply.flatten()
    };
    let reply = reply.map_or_else(|| op.outcome.to_string(), str::to_owned);

    let time = op.invoked.since(run.began).as_secs_f64();
    let when = if run.lacks_times {
        String::new()
    } else {
        format!(" at {time:.3} s")
    };
    vec![
        format!(
            "request      to n{}{when}: {}",
            op.node,
            printable(&request, BODY_CHARS)
        ),
        format!("reply        {}", printable(&reply, BODY_CHARS)),
    ]
}

/// The bodies of an operation's request and of the reply to it, as far as they were recorded.
fn bodies<'a>(options: &Options, run: &'a Run, index: usize) -> Option<(&'a str, Option<&'a str>)> {
    let first_worker = first_client(options.node_count);
    let is_request = |event: &&TraceEvent| matches!(event.from, Endpoint::Client(client) if client >= first_worker);
    let mut sent = run
        .trace
        .iter()
        .filter(|event| event.kind == TraceKind::Sent);

    // Each operation sends one request, in the order of the history.
    let request = sent.by_ref().filter(is_request).nth(index)?;
    let body = run.bodies.get(request.id)?;
    let msg_id = decode_request(body).msg_id;
    let mut replies = sent
        .filter(|event| event.to == request.from)
        .filter_map(|event| run.bodies.get(event.id));
    Some((body, replies.find(|reply| in_reply_to(reply) == msg_id)))
}
