//! Records the bytes of a replication link, and replays either end of it to a running site.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread::JoinHandle;
use std::time::Duration;

use hmac::{Hmac, KeyInit, Mac};

use crate::TIMEOUT;

/// The beginning of a link's first message: site, incarnation, cluster, address, and the challenge that the other end answers.
type Hello<'a> = (&'a str, (&'a str, u64), u64, &'a str, u128);

/// Answers the challenge in a first message, which begins with the format. The sites have no secret.
fn proof(hello: &[u8]) -> Vec<u8> {
    let (site, _, _, _, challenge): Hello = postcard::from_bytes(&hello[1..]).unwrap();
    let mut code = Hmac::<sha2::Sha256>::new_from_slice(b"").unwrap();
    code.update(&challenge.to_le_bytes());
    code.update(site.as_bytes());
    code.finalize().into_bytes().to_vec()
}

/// Reads a message that consists of bytes. Both its frame and the bytes have a length.
fn read_message(stream: &mut impl Read) -> Vec<u8> {
    let mut length = [0; 4];
    stream.read_exact(&mut length).unwrap();
    let mut message = vec![0; u32::from_le_bytes(length) as usize];
    stream.read_exact(&mut message).unwrap();
    postcard::from_bytes::<&[u8]>(&message).unwrap().to_vec()
}

/// Replaces the answer to a challenge in a first message. More may follow after it.
fn with_proof(mut hello: Vec<u8>, proof: &[u8]) -> Vec<u8> {
    let (_, rest): ((Hello, &[u8]), _) = postcard::take_from_bytes(&hello[1..]).unwrap();
    let end = hello.len() - rest.len();
    hello[end - proof.len()..end].copy_from_slice(proof);
    hello
}

/// Splits the command with which a link begins from what follows it. Returns the first message in it, too.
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

/// Plays the recorded site that had accepted the link, to a site that connects.
pub(super) fn play_accepted(stream: &TcpStream, recorded: &[u8]) -> TcpStream {
    let mut stream = stream.try_clone().unwrap();
    let mut command = [0; 4096];
    let length = stream.read(&mut command).unwrap();
    let (_, theirs, _) = split_command(&command[..length]);

    let mut rest = recorded;
    let ours = with_proof(read_message(&mut rest), &proof(theirs));

    // The message keeps its length.
    let head = recorded.len() - rest.len() - ours.len();
    stream
        .write_all(&[&recorded[..head], &ours, rest].concat())
        .unwrap();

    drain(&stream);
    repeat_last(stream.try_clone().unwrap(), rest);
    stream
}

/// Plays the recorded site that had begun the link.
pub(super) fn play_dialled(port: u16, recorded: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    let (command, _, mut rest) = split_command(recorded);
    stream.write_all(command).unwrap();

    let answer = proof(&read_message(&mut stream));
    let all = rest;
    let length = read_message(&mut rest).len();
    let head = all.len() - rest.len() - length;
    stream
        .write_all(&[&all[..head], &answer, rest].concat())
        .unwrap();

    drain(&stream);
    stream
}

/// Repeats the last whole message, as a linked site repeats its reports.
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

/// Reads what the other end sends, so that it does not block.
fn drain(stream: &TcpStream) {
    let mut stream = stream.try_clone().unwrap();
    // The connection may end in any way.
    std::thread::spawn(move || _ = std::io::copy(&mut stream, &mut std::io::sink()));
}

/// Forwards one connection to a port. Returns the bytes from each end, once it has ended.
pub(super) fn record_link(target: u16) -> (u16, JoinHandle<[Vec<u8>; 2]>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let link = std::thread::spawn(move || {
        let near = listener.accept().unwrap().0;
        // Further attempts to connect are refused.
        drop(listener);

        let far = TcpStream::connect(("127.0.0.1", target)).unwrap();
        let there = record(near.try_clone().unwrap(), far.try_clone().unwrap());
        let back = record(far, near);
        [there.join().unwrap(), back.join().unwrap()]
    });
    (port, link)
}

fn record(mut from: TcpStream, mut to: TcpStream) -> JoinHandle<Vec<u8>> {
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
