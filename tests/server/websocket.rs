//! The end of a WebSocket. The tests of the npm package cover its requests.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;

use quipu_testkit::{Site, connect};

use crate::http::HttpApi;

fn open(site: &Site) -> BufReader<TcpStream> {
    let handshake = "GET /v1/socket HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
        Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n";
    let mut socket = BufReader::new(connect(site.http_port("openapi.json")));
    socket.get_mut().write_all(handshake.as_bytes()).unwrap();
    assert!(socket.by_ref().lines().any(|line| line.unwrap().is_empty()));
    socket
}

/// Checks that only a Close frame with a reason follows, and returns its code.
fn close_code(mut socket: BufReader<TcpStream>) -> u16 {
    let mut rest = Vec::new();
    socket.read_to_end(&mut rest).unwrap();
    assert!(
        rest.len() > 4 && rest[0] == 0x88 && usize::from(rest[1]) == rest.len() - 2,
        "{rest:?}"
    );
    u16::from_be_bytes([rest[2], rest[3]])
}

#[test]
fn a_close_frame_says_why_the_socket_ends() {
    let mut site = Site::start("paris", "--http 0");
    let long = [
        &b"\x81\xff"[..],
        &70_000_u64.to_be_bytes(),
        &vec![0; 70_004],
    ]
    .concat();
    for (frame, code) in [
        (&long[..], 1009),
        (b"\x81\x01x", 1002),
        (b"\x82\x81\0\0\0\0x", 1003),
        (b"\x81\x81\0\0\0\0\xff", 1007),
        (b"\x81\x82\0\0\0\0x\n", 1008),
    ] {
        let mut socket = open(&site);
        socket.get_mut().write_all(frame).unwrap();
        assert_eq!(close_code(socket), code);
    }

    let killed = open(&site);
    site.client().call("CLIENT KILL TYPE normal");
    assert_eq!(close_code(killed), 1008);

    let last = open(&site);
    site.client()
        .expect(&[("CONFIG SET http-timeout 1", "+OK")]);
    assert_eq!(close_code(open(&site)), 1000);
    assert_eq!(site.stop(), Some(0));
    assert_eq!(close_code(last), 1001);
}
