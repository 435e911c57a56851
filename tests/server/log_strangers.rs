//! Links through NATS with a user of NATS that does not sign its messages.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;

use quipu_crdt::ReplicaId;
use quipu_site::{Hello, Role};
use quipu_testkit::{Site, connect};

use crate::log_secret::store;
use crate::nats::Nats;

const SECRET: &str = "sesame";
const REFUSAL: &str = "does not sign with the cluster's secret";

/// A connection to NATS that plays a server without signatures.
struct UnsignedPeer(BufReader<TcpStream>);

impl UnsignedPeer {
    /// Connects, and listens for calls to `name`.
    fn connect(nats: &Nats, name: &str) -> Self {
        let mut stream = connect(nats.port);
        let login = r#"CONNECT {"verbose":false,"headers":true,"user":"ann","pass":"s3cret"}"#;
        write!(
            stream,
            "{login}\r\nSUB shop.dial.{name} 1\r\nSUB _INBOX.peer.* 2\r\n"
        )
        .unwrap();
        Self(BufReader::new(stream))
    }

    fn publish(&mut self, subject: &str, payload: &[u8]) {
        let head = format!("PUB {subject} {}\r\n", payload.len());
        let message = [head.as_bytes(), payload, b"\r\n"].concat();
        self.0.get_mut().write_all(&message).unwrap();
    }

    /// Waits for a message, and returns its payload.
    fn receive(&mut self) -> Vec<u8> {
        loop {
            let mut line = String::new();
            assert!(self.0.read_line(&mut line).unwrap() > 0);
            let words: Vec<_> = line.split_whitespace().collect();
            let (header_size, size) = match words[..] {
                ["MSG", .., size] => ("0", size),
                ["HMSG", .., headers, size] => (headers, size),
                _ => continue,
            };

            let mut bytes = vec![0; size.parse().unwrap()];
            self.0.read_exact(&mut bytes).unwrap();
            return bytes.split_off(header_size.parse().unwrap());
        }
    }

    /// Asks paris for a link.
    fn call(&mut self, hello: &Hello) {
        let headers = "NATS/1.0\r\nQuipu-Inbox: _INBOX.peer.call\r\n\r\n";
        let body = [headers.as_bytes(), &hello.encode()].concat();
        let head = format!(
            "HPUB shop.dial.paris _INBOX.peer.reply {} {}\r\n",
            headers.len(),
            body.len()
        );
        let message = [head.as_bytes(), &body, b"\r\n"].concat();
        self.0.get_mut().write_all(&message).unwrap();
    }
}

fn hello(name: &str, role: Role, format: u8) -> Hello {
    Hello {
        site: name.to_owned(),
        incarnation: ReplicaId::new(name.into(), 1),
        cluster: 0,
        address: format!("log:127.0.0.1:0/{name}"),
        challenge: 1,
        proof: Vec::new().into(),
        formats: (4, format),
        directory: 1,
        bootstrap: 0,
        role,
        long_name: None,
    }
}

fn start(nats: &Nats, name: &str, options: &str) -> Site {
    Site::start(
        name,
        &format!("--secret {SECRET} {} {options}", nats.option()),
    )
}

#[test]
#[ignore = "needs nats-server"]
fn a_new_cluster_neither_calls_nor_answers_a_server_that_does_not_sign() {
    let nats = Nats::start();
    let paris = start(&nats, "paris", "");
    store(&paris, "before");

    let older = hello("rome", Role::Witness, 8);
    let mut rome = UnsignedPeer::connect(&nats, "rome");
    rome.publish("shop.witnesses", older.address.as_bytes());
    rome.call(&older);
    paris.process.until_logged(REFUSAL);
    store(&paris, "after");

    rome.publish("shop.dial.rome", b"first");
    assert_eq!(rome.receive(), b"first");
}
