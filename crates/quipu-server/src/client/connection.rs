//! The connection of one client.

use std::fs::File;
use std::future::pending;
use std::io::{self, Read};
use std::rc::Rc;
use std::time::Duration;

use quipu_store::Output;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::yield_now;
use tokio::time::{sleep, timeout};

use super::admission::wait_for_room;
use super::commands;
use super::session::Touched;
use crate::client::pipeline::{OUTPUT, Stop, execute};
use crate::client::session::Session;
use crate::client::wait_for::WaitFor;
use crate::net::framing::first_message;
use crate::net::limits::set_keepalive;
use crate::net::stream::{ReadEnd, open};
use crate::registry::buffers::Buffer;
use crate::registry::client::{Block, Client};
use crate::registry::outgoing::Outgoing;
use crate::replication::handshake;
use crate::replication::handshake::Transport;
use crate::server::Server;
use crate::server::handle::{ServerHandle, ShardHandle};
use crate::shard::Shard;
use crate::status::prometheus;
use crate::tasks::{POLL_INTERVAL, isolate};

/// Maximum number of bytes of input that are read while a client waits for other sites. The same limit holds while a client that has not
/// given the password does not read its replies.
const INPUT: usize = 1 << 20;

/// Initial size of the buffer for input. It grows with longer commands and pipelines.
const INPUT_BEGIN: usize = 4 << 10;

/// Longest command, and most input that is read while a client does not read its replies. In bytes, as in Redis.
const COMMAND: usize = 1 << 30;

/// Time in which a connection beyond the most clients must turn out to be that of a site.
const HURRY: Duration = Duration::from_millis(200);

/// Time for which a client waits for the answer of its home after its own time is over, in milliseconds.
const LATE: u64 = 2000;

/// Time without input after which a connection is closed. Input that meets a closed socket resets the connection, and the replies
/// that the operating system has not sent yet are lost.
const LINGER: Duration = Duration::from_millis(50);

/// The reason for which a conversation ends.
enum ConnectionEnd {
    Left,
    /// The other end is a site that requests a link.
    Link(Vec<u8>),
}

/// Serves one client until it disconnects.
pub(crate) async fn serve(
    server: ServerHandle,
    socket: TcpStream,
    is_encrypted: bool,
    client: Rc<Client>,
) -> io::Result<()> {
    socket.set_nodelay(true)?;
    set_keepalive(&socket, server.borrow().tunables.tcp_keepalive)?;
    let acceptor = server.borrow().certificates.acceptor();
    let opened = tokio::select! {
        opened = open(socket, acceptor, is_encrypted) => opened,
        () = client.killed() => Err(io::ErrorKind::ConnectionAborted.into()),
    };
    let (mut reader, writer) = opened.inspect_err(|_| server.borrow_mut().global.clients.remove(&client))?;
    let mut session = Session::new(&server.borrow(), &client);
    let outgoing = Rc::new(Outgoing::new(writer, &session.client));
    let end = tokio::select! {
        end = isolate(converse(&server, &mut session, &mut reader, &outgoing)) => end.unwrap_or_else(|| {
            server.borrow_mut().report_panic(&client);
            Ok(ConnectionEnd::Left)
        }),
        () = client.killed() => Ok(ConnectionEnd::Left),
    };
    if server.borrow().global.pause.is_closing() && matches!(end, Ok(ConnectionEnd::Left)) {
        Box::pin(flush(&mut session, &mut reader, &outgoing)).await;
    }
    session.close(&mut server.borrow_mut());
    let (end, Some(outgoing)) = (end?, Rc::into_inner(outgoing)) else { return Ok(()) };
    match end {
        ConnectionEnd::Left => outgoing.into_socket().close().await,
        ConnectionEnd::Link(hello) => {
            let transport = Transport::Socket(reader.session().copied());
            handshake::accept(ShardHandle::first(&server), reader, outgoing.into_socket(), transport, hello)
                .await?;
        }
    }
    Ok(())
}

/// Refuses a connection with an error because there are too many clients, unless another site has made it.
pub(crate) async fn refuse(
    server: ServerHandle,
    socket: TcpStream,
    is_encrypted: bool,
    problem: &str,
) -> io::Result<()> {
    let acceptor = server.borrow().certificates.acceptor();
    let (mut reader, mut writer) = open(socket, acceptor, is_encrypted).await?;
    let mut input = Vec::with_capacity(INPUT_BEGIN);
    let first = async {
        while input.len() < INPUT_BEGIN && first_message(&input).is_none() {
            if reader.read_buf(&mut input).await? == 0 {
                break;
            }
        }
        io::Result::Ok(())
    };
    // A site sends its first message at once.
    let _ = timeout(HURRY, first).await;
    if let Some(hello) = first_message(&input) {
        let transport = Transport::Socket(reader.session().copied());
        return handshake::accept(ShardHandle::first(&server), reader, writer, transport, hello).await;
    }
    writer.write_all(format!("-{problem}\r\n").as_bytes()).await?;
    writer.close().await;
    Ok(())
}

async fn converse(
    server: &ServerHandle,
    session: &mut Session,
    reader: &mut ReadEnd,
    outgoing: &Rc<Outgoing>,
) -> io::Result<ConnectionEnd> {
    let (mut input, mut needed) = (Vec::with_capacity(INPUT_BEGIN), 1);
    loop {
        session.client.set_idle(true);
        let message = tokio::select! {
            read = read(reader, &mut input, needed, &session.client) => if read? == 0 {
                // The client may still read.
                outgoing.finish().await?;
                return Ok(ConnectionEnd::Left);
            } else {
                None
            },
            message = session.messages.recv() => message,
        };
        finish(session, reader, outgoing, &mut input).await?;
        session.client.set_idle(false);
        if let Some(message) = message {
            session.out.set_limit(session.client.reply_limit(server.borrow().global.config.max_memory));
            session.deliver(&message);
            while !session.out.has_reached(OUTPUT)
                && let Ok(message) = session.messages.try_recv()
            {
                session.deliver(&message);
            }
            if session.out.is_full() {
                session.client.buffers.set_over_output_limit(true);
                return Ok(ConnectionEnd::Left);
            }
            outgoing.take(&mut session.out.bytes);
            finish(session, reader, outgoing, &mut input).await?;
        }
        if input.len() < needed {
            continue;
        }
        if input.starts_with(b"GET /metrics ") {
            outgoing.take(&mut prometheus::response(&mut server.borrow_mut(), &session.client));
            outgoing.finish().await?;
            return Ok(ConnectionEnd::Left);
        }
        if let Some(hello) = first_message(&input) {
            return Ok(ConnectionEnd::Link(hello));
        }
        match turn(server, session, reader, outgoing, &mut input).await? {
            Some(more) if more <= COMMAND => needed = more,
            _ => {
                outgoing.finish().await?;
                return Ok(ConnectionEnd::Left);
            }
        }
    }
}

/// Executes all complete commands in the input. Returns the length of input that the next command needs, or `None` if
/// the connection ends.
pub(crate) async fn turn(
    server: &ServerHandle,
    session: &mut Session,
    reader: &mut ReadEnd,
    outgoing: &Rc<Outgoing>,
    input: &mut Vec<u8>,
) -> io::Result<Option<usize>> {
    set_time(&mut server.borrow_mut(), session);
    let mut done = 0;
    loop {
        session.client.buffers.wait_for_evictions().await;
        let stop = {
            let mut server = server.borrow_mut();
            session.out.set_limit(outgoing.room(session.client.reply_limit(server.global.config.max_memory)));
            let (executed, stop) = execute(&mut server, session, &input[done..]);
            done += executed;
            server.global.counters.input += executed as u64;
            reply(&mut server, session, outgoing);
            stop
        };

        // Removing the commands after each stop would move a long input too often.
        if done > input.len() / 2 || matches!(stop, Stop::Incomplete(_)) {
            input.drain(..done);
            input.shrink_to(INPUT);
            done = 0;
            session.client.buffers.set(Buffer::Input, input.len());
        }
        match stop {
            _ if session.out.is_full() => {
                session.client.buffers.set_over_output_limit(true);
                return Ok(None);
            }
            Stop::Incomplete(more) => return Ok(Some(more)),
            Stop::Close => return Ok(None),
            Stop::Full => {
                finish(session, reader, outgoing, input).await?;
                yield_now().await;
            }
            Stop::Script(mut script) => loop {
                // Clients whose input has arrived get their turn.
                yield_now().await;
                let mut server = server.borrow_mut();
                if session.continue_script(&mut server, &mut script) {
                    session.end_late_reply();
                    reply(&mut server, session, outgoing);
                    break;
                }
            },
            Stop::Retry => {
                let is_backlogged = |session: &Session| session.shard(&server.borrow()).backlog.is_on();
                let was_backlogged = is_backlogged(session);
                finish(session, reader, outgoing, input).await?;
                if session.is_throttled.take() {
                    wait_for_room(server).await;
                } else if !was_backlogged || is_backlogged(session) {
                    hold(server, session, reader, input).await?;
                }
                set_time(&mut server.borrow_mut(), session);
            }
            Stop::Wait(wait_for, millis) => {
                finish(session, reader, outgoing, input).await?;
                let shard = &ShardHandle::new(server, session.range());
                wait(shard, &session.client, &wait_for, millis, reader, input).await?;
                let block = session.client.set_block(Block::None);
                if shard.get().is_ok_and(|mut shard| wait_for.has_late_answer(&mut shard)) {
                    wait(shard, &session.client, &wait_for, LATE, reader, input).await?;
                    session.client.set_block(Block::None);
                }
                let file = answer(&mut server.borrow_mut(), session, &wait_for, block);
                if let Some(file) = file {
                    send_file(session, reader, outgoing, input, file).await?;
                    return Ok(None);
                }
            }
        }
    }
}

/// Sets the clock of the client's shard, before its next commands.
fn set_time(server: &mut Server, session: &Session) {
    let (shard, global) = session.shard_mut(server);
    shard.set_time(global);
    session.client.note_input(shard.site.store.now());
}

/// Replies after a wait. Returns a file that must follow.
fn answer(server: &mut Server, session: &mut Session, wait_for: &WaitFor, block: Block) -> Option<File> {
    let start = session.out.bytes.len();
    let is_unblocked = |shard: &&Shard| block == Block::Failed && !wait_for.has_reply(shard, &server.global);
    let file = if let Some(shard) = server.shards.get(session.range()).filter(|shard| !is_unblocked(shard)) {
        wait_for.answer(shard, &mut session.out)
    } else {
        // The key's range can have moved to another server.
        let key = session.asked.as_ref().map(|(_, task)| &task.key[..]);
        let moved = server.misplaced(&session.client, key);
        session.out.error(moved.as_deref().unwrap_or("UNBLOCKED client unblocked via CLIENT UNBLOCK"));
        None
    };
    if session.out.bytes.get(start) == Some(&b'-') {
        server.command_stats.note_error(&session.out.bytes[start..]);
        if let Some(command) = commands::find(&[session.client.command().as_bytes()]) {
            server.command_stats.fail(command);
        }
    }
    if session.asked.is_some() {
        session.end_request(server);
    }
    session.end_late_reply();
    file
}

/// Sends a file after the replies.
async fn send_file(
    session: &mut Session,
    reader: &mut ReadEnd,
    outgoing: &Outgoing,
    input: &mut Vec<u8>,
    mut file: File,
) -> io::Result<()> {
    loop {
        outgoing.take(&mut session.out.bytes);
        finish(session, reader, outgoing, input).await?;
        session.out.bytes.clear();
        if Read::by_ref(&mut file).take(OUTPUT as u64).read_to_end(&mut session.out.bytes)? == 0 {
            return Ok(());
        }
    }
}

/// Hands over the replies. They are sent once the changes that they depend on are durable.
fn reply(server: &mut Server, session: &mut Session, outgoing: &Rc<Outgoing>) {
    let has_replies = !session.out.bytes.is_empty();
    if has_replies {
        server.global.counters.output += session.out.bytes.len() as u64;
        outgoing.take(&mut session.out.bytes);
        outgoing.hold();
    }
    let last = Touched {
        range: session.range(),
        wrote: session.wrote,
        has_written: std::mem::take(&mut session.has_written),
    };
    for Touched { range, wrote, has_written } in session.touched.drain(..).chain([last]) {
        // A shard that has moved away has passed its changes on.
        let Some(shard) = server.shards.get_mut(range) else { continue };
        if has_written {
            shard.request_commit();
        }
        if has_replies {
            let decided = session.decided.take_if(|(of, _)| *of == range).map_or(0, |(_, end)| end);
            shard.hold_replies(&server.global.config, outgoing, wrote, decided);
        }
    }
    if has_replies {
        outgoing.release();
        server.global.enforce_budget();
    }
}

/// Waits until everything was sent. Keeps reading if the client does not read: it may write a whole pipeline first.
async fn finish(
    session: &Session,
    reader: &mut ReadEnd,
    outgoing: &Outgoing,
    input: &mut Vec<u8>,
) -> io::Result<()> {
    outgoing.released().await;
    if outgoing.is_done() {
        return Ok(());
    }
    let max = if session.is_authorized { COMMAND } else { INPUT };
    let read = async {
        match read_ahead(reader, input, max, &session.client).await {
            // The client may still read.
            Ok(()) => pending().await,
            Err(error) => error,
        }
    };
    tokio::select! {
        sent = outgoing.finish() => sent,
        error = read => Err(error),
    }
}

/// Waits while a script, the disk or `CLIENT PAUSE` holds up a command. Returns an error if the client disconnects.
async fn hold(
    server: &ServerHandle,
    session: &Session,
    reader: &mut ReadEnd,
    input: &mut Vec<u8>,
) -> io::Result<()> {
    let pause = server.borrow().global.pause.clone();
    if !pause.is_active() || server.borrow().global.has_script() {
        let cleared = session.shard(&server.borrow()).backlog.cleared();
        tokio::select! { () = sleep(POLL_INTERVAL) => {}, () = cleared.notified() => {} }
        return Ok(());
    }
    tokio::select! {
        () = pause.over() => Ok(()),
        read = read_ahead(reader, input, INPUT, &session.client) => Err(read.err().unwrap_or(io::ErrorKind::UnexpectedEof.into())),
    }
}

/// Waits until a condition holds, the time is over or `CLIENT UNBLOCK` ends it. Returns an error if the client disconnects.
async fn wait(
    shard: &ShardHandle,
    client: &Client,
    wait_for: &WaitFor,
    millis: u64,
    reader: &mut ReadEnd,
    input: &mut Vec<u8>,
) -> io::Result<()> {
    let Ok((mut confirmed, mut progress)) =
        shard.get().map(|shard| (shard.watch_confirmations(), shard.watch_progress()))
    else {
        return Ok(());
    };
    // The progress of all clients would wake those that wait for elements too often.
    let needs_progress = !matches!(wait_for, WaitFor::Element(_));
    let is_over = || {
        shard.with(|shard, global| wait_for.is_reached(shard, global)).unwrap_or(true)
            || matches!(client.block(), Block::TimedOut | Block::Failed)
    };
    let over = async {
        while !is_over() {
            // The senders are gone only with the shard, which ends the wait.
            tokio::select! {
                _ = confirmed.changed(), if needs_progress => {},
                _ = progress.changed(), if needs_progress => {},
                () = client.woken() => {},
            }
        }
    };
    let timeout = async {
        match millis {
            0 => pending().await,
            _ => sleep(Duration::from_millis(millis)).await,
        }
    };
    if wait_for.can_time_out() {
        client.set_block(Block::Waits);
    }
    tokio::select! {
        biased;
        // A client that has gone takes no element.
        read = read_ahead(reader, input, INPUT, client) => Err(read.err().unwrap_or(io::ErrorKind::UnexpectedEof.into())),
        () = over => Ok(()),
        () = timeout => Ok(()),
    }
}

/// Keeps reading until the client sends no more. Pauses for ever once the input has the size `max`.
async fn read_ahead(
    reader: &mut ReadEnd,
    input: &mut Vec<u8>,
    max: usize,
    client: &Client,
) -> io::Result<()> {
    while input.len() < max {
        if read(reader, input, max, client).await? == 0 {
            return Ok(());
        }
    }
    pending().await
}

/// Reads once. A large buffer grows towards the size `needed` in smaller steps than a `Vec` takes by itself.
async fn read(
    reader: &mut ReadEnd,
    input: &mut Vec<u8>,
    needed: usize,
    client: &Client,
) -> io::Result<usize> {
    let length = input.len();
    if length == input.capacity() && length >= INPUT {
        let more = needed.saturating_sub(length).clamp(length / 4, length);
        input.try_reserve_exact(more).map_err(|_| io::ErrorKind::OutOfMemory)?;
    }
    let count = reader.read_buf(input).await?;
    client.buffers.set(Buffer::Input, input.len());
    Ok(count)
}

/// Sends the remaining replies and messages of a connection that a stop closes. Further input is discarded.
async fn flush(session: &mut Session, reader: &mut ReadEnd, outgoing: &Outgoing) {
    let replies = async {
        outgoing.finish().await?;
        session.deliver_waiting();
        if !session.out.is_full() {
            outgoing.take(&mut session.out.bytes);
        }
        outgoing.finish().await
    };
    let mut input = vec![0; 4 << 10];
    // The client may have to write a whole pipeline before it reads.
    let discard = async {
        while reader.read(&mut input).await.is_ok_and(|length| length > 0) {}
        pending().await
    };
    let sent = tokio::select! { sent = replies => sent, never = discard => never };
    while sent.is_ok() && matches!(timeout(LINGER, reader.read(&mut input)).await, Ok(Ok(1..))) {}
}
