//! Links through NATS with a user of NATS that does not sign its messages.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;

use quipu_crdt::ReplicaId;
use quipu_site::{Hello, Role};
use quipu_testkit::{Site, connect};

use crate::formats::link::compute_proof;
use crate::log_secret::{store, until_info, until_stored};
use crate::nats::Nats;

const SECRET: &str = "sesame";
const REFUSAL: &str = "does not sign with the cluster's secret";

/// A connection to NATS that plays a server without signatures. It has the proofs that members hand out to anyone.
struct UnsignedPeer(BufReader<TcpStream>);

/// A message of NATS.
struct Delivery {
    reply: String,
    headers: String,
    payload: Vec<u8>,
}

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

    /// Waits for a message whose subject has this beginning.
    fn receive(&mut self, prefix: &str) -> Delivery {
        loop {
            let mut line = String::new();
            assert!(self.0.read_line(&mut line).unwrap() > 0);
            let words: Vec<_> = line.split_whitespace().collect();
            let (subject, reply, header_size, size) = match words[..] {
                ["MSG", subject, _, ref reply @ .., size] => (subject, reply, "0", size),
                ["HMSG", subject, _, ref reply @ .., headers, size] => {
                    (subject, reply, headers, size)
                }
                _ => continue,
            };

            let mut bytes = vec![0; size.parse().unwrap()];
            self.0.read_exact(&mut bytes).unwrap();
            let payload = bytes.split_off(header_size.parse().unwrap());
            if subject.starts_with(prefix) {
                return Delivery {
                    reply: reply.concat(),
                    headers: String::from_utf8(bytes).unwrap(),
                    payload,
                };
            }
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

    /// Answers the next call with a hello and a proof. Returns the caller's inbox if it then sends its own proof.
    fn answer(&mut self, hello: &Hello, secret: &str) -> Option<String> {
        let call = self.receive("shop.dial.");
        let mut headers = call.headers.lines();
        let tunnel = headers.find_map(|line| line.strip_prefix("Quipu-Inbox: "));
        let tunnel = tunnel.unwrap();
        let inbox = format!("_INBOX.peer.{}", fastrand::u64(..));
        self.publish(&call.reply, inbox.as_bytes());

        let hello = Hello {
            proof: compute_proof(secret, &call.payload).into(),
            ..hello.clone()
        };
        let frame = postcard::to_extend(&hello.encode(), Vec::new()).unwrap();
        let length = u32::try_from(frame.len()).unwrap().to_le_bytes();
        self.publish(tunnel, &[&[0; 4][..], &length[..], &frame[..]].concat());

        let is_linked = !self.receive(&inbox).payload.is_empty();
        is_linked.then(|| tunnel.to_owned())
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
    assert_eq!(rome.receive("").payload, b"first");
}

#[test]
#[ignore = "needs nats-server"]
fn only_a_witness_from_before_the_upgrade_links_without_signatures() {
    let nats = Nats::start();
    let mut paris = Site::start("paris", &nats.option());
    store(&paris, "k");

    let older = hello("oslo", Role::Witness, 8);
    let mut oslo = UnsignedPeer::connect(&nats, "oslo");
    oslo.publish("shop.witnesses", older.address.as_bytes());
    assert!(oslo.answer(&older, "").is_some());
    until_stored(&paris, b"witness:oslo");
    paris.stop();
    drop(oslo);

    paris.options = format!("--secret {SECRET} {}", nats.option());
    paris.restart();
    until_info(&paris, "shared_log_signed:1");

    let mut oslo = UnsignedPeer::connect(&nats, "oslo");
    for other in [
        hello("oslo", Role::Voter, 8),
        hello("rome", Role::Witness, 8),
        hello("oslo", Role::Witness, 9),
    ] {
        assert_eq!(oslo.answer(&other, SECRET), None, "{other:?}");
    }
    let tunnel = oslo.answer(&older, SECRET).unwrap();
    oslo.publish(&tunnel, b"");
    drop(oslo);

    let mut upgraded = start(&nats, "oslo", "--witness");
    until_stored(&paris, b"signing witness:oslo");
    upgraded.stop();
    let mut oslo = UnsignedPeer::connect(&nats, "oslo");
    oslo.call(&older);
    paris.process.until_logged(REFUSAL);
}
