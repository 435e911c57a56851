//! Records the bytes of a replication link, and replays either end of it to a running site.
//!
//! The two ends authenticate each other. Each sends a number as its *challenge*, and the other answers with a *proof*:
//! an HMAC of that challenge and the challenger's name, keyed with the cluster's secret.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread::JoinHandle;
use std::time::Duration;

use hmac::{Hmac, KeyInit, Mac};
use quipu_testkit::{accept, connect};

/// The first fields of a hello, the first message of a link: site, incarnation, cluster, address and challenge.
type HelloPrefix<'a> = (&'a str, (&'a str, u64), u64, &'a str, u128);

/// Returns the proof for the challenge in `hello`. The first byte of `hello` is a constant.
pub(crate) fn compute_proof(secret: &str, hello: &[u8]) -> Vec<u8> {
    let (site, _, _, _, challenge): HelloPrefix = postcard::from_bytes(&hello[1..]).unwrap();
    let mut code = Hmac::<sha2::Sha256>::new_from_slice(secret.as_bytes()).unwrap();
    code.update(&challenge.to_le_bytes());
    code.update(site.as_bytes());
    code.finalize().into_bytes().to_vec()
}

/// Reads a length-prefixed message that contains one postcard byte string, and returns that string.
pub(crate) fn read_message(stream: &mut impl Read) -> Vec<u8> {
    let mut length = [0; 4];
    stream.read_exact(&mut length).unwrap();
    let mut message = vec![0; u32::from_le_bytes(length) as usize];
    stream.read_exact(&mut message).unwrap();
    postcard::from_bytes::<&[u8]>(&message).unwrap().to_vec()
}

/// Replaces the proof in a hello by one of the same length. Later fields are kept.
fn with_proof(mut hello: Vec<u8>, proof: &[u8]) -> Vec<u8> {
    let (_, rest): ((HelloPrefix, &[u8]), _) = postcard::take_from_bytes(&hello[1..]).unwrap();
    let end = hello.len() - rest.len();
    hello[end - proof.len()..end].copy_from_slice(proof);
    hello
}

/// Splits off the `QUIPU.LINK` command that opens a link. Returns the command, the hello in it, and the bytes after it.
fn split_command(bytes: &[u8]) -> (&[u8], &[u8], &[u8]) {
    let begin = b"*2\r\n$10\r\nQUIPU.LINK\r\n$".len();
    let digits = bytes[begin..]
        .iter()
        .position(|byte| *byte == b'\r')
        .unwrap();
    let length: usize = std::str::from_utf8(&bytes[begin..begin + digits])
        .unwrap()
        .parse()
        .unwrap();

    let hello = begin + digits + 2;
    let (command, rest) = bytes.split_at(hello + length + 2);
    (command, &command[hello..hello + length], rest)
}

/// Replays the recorded accepting end of a link to a site that has connected through `stream`. Only the proof is
/// replaced. The last message is then repeated as a heartbeat.
pub(super) fn replay_accepted(stream: &TcpStream, recorded: &[u8]) -> TcpStream {
    let mut stream = stream.try_clone().unwrap();
    let mut command = [0; 4096];
    let length = stream.read(&mut command).unwrap();
    let (_, theirs, _) = split_command(&command[..length]);

    let mut rest = recorded;
    let ours = with_proof(read_message(&mut rest), &compute_proof("", theirs));

    // The message keeps its length.
    let head = recorded.len() - rest.len() - ours.len();
    stream
        .write_all(&[&recorded[..head], &ours, rest].concat())
        .unwrap();

    spawn_drain(&stream);
    repeat_last(stream.try_clone().unwrap(), rest);
    stream
}

/// Replays only the hello of a recorded accepting end.
pub(super) fn replay_hello(mut stream: &TcpStream, recorded: &[u8]) {
    let mut rest = recorded;
    read_message(&mut rest);
    stream
        .write_all(&recorded[..recorded.len() - rest.len()])
        .unwrap();
}

/// Connects to the site at `port`, and replays the recorded dialling end of a link. Only the proof is replaced.
pub(super) fn replay_dialled(port: u16, recorded: &[u8]) -> TcpStream {
    let mut stream = connect(port);
    let (command, _, mut rest) = split_command(recorded);
    stream.write_all(command).unwrap();

    let answer = compute_proof("", &read_message(&mut stream));
    let all = rest;
    let length = read_message(&mut rest).len();
    let head = all.len() - rest.len() - length;
    stream
        .write_all(&[&all[..head], &answer, rest].concat())
        .unwrap();

    spawn_drain(&stream);
    stream
}

/// Starts a thread that keeps sending the last complete message, in place of the heartbeats of a real site.
#[expect(clippy::disallowed_methods, reason = "servers run in real time")]
fn repeat_last(mut stream: TcpStream, messages: &[u8]) {
    let mut rest = messages;
    let mut last = messages;
    while let Some((length, _)) = rest.split_first_chunk()
        && let Some(parts) = rest.split_at_checked(4 + u32::from_le_bytes(*length) as usize)
    {
        (last, rest) = parts;
    }

    let last = last.to_vec();
    std::thread::spawn(move || {
        while stream.write_all(&last).is_ok() {
            std::thread::sleep(Duration::from_millis(100));
        }
    });
}

/// Starts a thread that discards everything that the other end sends, so that it does not block.
fn spawn_drain(stream: &TcpStream) {
    let mut stream = stream.try_clone().unwrap();
    // The connection may end in any way.
    std::thread::spawn(move || _ = std::io::copy(&mut stream, &mut std::io::sink()));
}

/// Starts a proxy that forwards one connection to the port `target`. Returns its port, and a thread that ends with the
/// connection and yields the bytes of the dialling and of the accepting end.
pub(super) fn record_link(target: u16) -> (u16, JoinHandle<[Vec<u8>; 2]>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let link = std::thread::spawn(move || {
        let near = accept(&listener);
        // Further attempts to connect are refused.
        drop(listener);

        let far = connect(target);
        let to_target = spawn_recorder(near.try_clone().unwrap(), far.try_clone().unwrap());
        let from_target = spawn_recorder(far, near);
        [to_target.join().unwrap(), from_target.join().unwrap()]
    });
    (port, link)
}

/// Starts a thread that copies `from` to `to` until either closes, and yields the bytes that it has read.
fn spawn_recorder(mut from: TcpStream, mut to: TcpStream) -> JoinHandle<Vec<u8>> {
    std::thread::spawn(move || {
        let mut all = Vec::new();
        let mut part = [0; 4096];
        // Either end may close the connection in any way.
        while let Ok(length @ 1..) = from.read(&mut part) {
            all.extend_from_slice(&part[..length]);
            if to.write_all(&part[..length]).is_err() {
                break;
            }
        }
        let _ = to.shutdown(Shutdown::Both);
        all
    })
}
