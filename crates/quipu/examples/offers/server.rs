//! Lists the commands and settings of the server, by querying a running one.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use serde_json::Value;

use crate::Lines;

/// Settings whose values depend on the machine and on this run.
const VARYING: [&str; 3] = ["dir", "maxclients", "port"];

/// The largest argument count that is listed for a command with a variable number of arguments.
const MAX_ARGS: i64 = 6;

/// Starts a server on a free port of this machine, and lists its commands and settings.
pub(crate) fn describe() -> io::Result<Lines> {
    let data = std::env::temp_dir().join(format!("quipu-offers-{}", std::process::id()));
    let mut server = Server::start(data)?;
    let log = server
        .process
        .stderr
        .take()
        .map(BufReader::new)
        .ok_or(io::ErrorKind::BrokenPipe)?;
    // The rest of the output stays unread, and is short.
    let mut log = log.lines().map_while(Result::ok);
    let address = log.find_map(|line| Some(line.split_once(" listens on ")?.1.to_owned()));
    let address = address.ok_or(io::ErrorKind::NotConnected)?;
    let mut client = BufReader::new(TcpStream::connect(address)?);

    let mut lines = Lines::new();
    for name in strings(&call(&mut client, "COMMAND LIST")?) {
        let arity = call(&mut client, &format!("COMMAND INFO {name}"))?[0][1]
            .as_i64()
            .unwrap_or_default();
        // A negative arity is a minimum.
        let max_args = if arity < 0 {
            MAX_ARGS.max(-arity)
        } else {
            arity
        };
        let typed = name.replace('|', " ").to_uppercase();
        lines.extend(
            (arity.abs()..=max_args).map(|args| format!("{typed}, number of words: {args}")),
        );
    }
    for setting in strings(&call(&mut client, "CONFIG GET *")?).chunks(2) {
        let value = if VARYING.contains(&&*setting[0]) {
            "varies"
        } else {
            &setting[1]
        };
        lines.insert(format!("CONFIG {}: {value}", setting[0]));
    }
    Ok(lines)
}

/// A running server with its own directory. Dropping it kills the server and removes the directory.
struct Server {
    process: Child,
    data: PathBuf,
}

impl Server {
    /// Starts the program `quipu` that was built with this one.
    fn start(data: PathBuf) -> io::Result<Self> {
        // This program is `target/PROFILE/examples/offers`.
        let this_program = std::env::current_exe()?;
        let profile_dir = this_program
            .ancestors()
            .nth(2)
            .ok_or(io::ErrorKind::NotFound)?;
        let mut command = Command::new(profile_dir.join("quipu"));
        command
            .args(["serve", "--port", "0", "--data"])
            .arg(&data)
            .stderr(Stdio::piped());
        // Remove the user's settings from the environment, because they could name other sites.
        for (name, _) in
            std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("QUIPU_"))
        {
            command.env_remove(name);
        }
        Ok(Self {
            process: command.spawn()?,
            data,
        })
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // It may have ended by itself, and a directory that is left over does no harm.
        let _ = self.process.kill();
        let _ = self.process.wait();
        let _ = std::fs::remove_dir_all(&self.data);
    }
}

/// Sends an inline command, and reads its reply.
fn call(client: &mut BufReader<TcpStream>, line: &str) -> io::Result<Value> {
    client
        .get_mut()
        .write_all(format!("{line}\r\n").as_bytes())?;
    read_reply(client)
}

/// Reads a RESP2 reply as JSON. An error reply becomes an `Err`.
fn read_reply(client: &mut BufReader<TcpStream>) -> io::Result<Value> {
    let mut line = String::new();
    client.read_line(&mut line)?;
    let (kind, text) = line
        .trim_end()
        .split_at_checked(1)
        .ok_or(io::ErrorKind::UnexpectedEof)?;
    let length = text.parse().unwrap_or(0);
    match kind {
        "*" => (0..length).map(|_| read_reply(client)).collect(),
        "$" => {
            let mut bytes = vec![0; length + 2];
            client.read_exact(&mut bytes)?;
            Ok(String::from_utf8_lossy(&bytes[..length]).into())
        }
        ":" => Ok(text.parse::<i64>().unwrap_or_default().into()),
        "-" => Err(io::Error::other(text)),
        _ => Ok(text.into()),
    }
}

fn strings(list: &Value) -> Vec<String> {
    let list = list.as_array().into_iter().flatten();
    list.map(|text| text.as_str().unwrap_or_default().to_owned())
        .collect()
}
