//! A NATS server for the tests of the shared log. The log is named `shop`.

use std::io::{BufRead, BufReader, Write};
use std::path::PathBuf;

use quipu_testkit::{Server, TempDir, connect, temp_dir, tool_command};
use serde_json::Value;

/// A running NATS server.
pub(crate) struct Nats {
    server: Server,
    pub(crate) port: u16,
    pub(crate) dir: TempDir,
}

impl Nats {
    pub(crate) fn start() -> Self {
        Self::start_in(temp_dir())
    }

    /// Starts a server with the streams that are stored in `dir`, and with its configuration file `conf` if it exists.
    pub(crate) fn start_in(dir: TempDir) -> Self {
        let mut command = tool_command("nats-server");
        command
            .args(["--addr", "127.0.0.1", "--user", "ann", "--pass", "s3cret"])
            .args(["--jetstream", "--store_dir"])
            .arg(dir.path());
        let settings = dir.path().join("conf");
        if settings.exists() {
            command.arg("--config").arg(settings);
        }

        let server = Server::start("nats-server", command);
        let port = server.port();
        Self { server, port, dir }
    }

    /// Kills the server and starts it again with the same directory.
    pub(crate) fn restart(&mut self) {
        self.server.restart();
    }

    /// Kills the server, if it still runs.
    pub(crate) fn stop(&mut self) {
        self.server.process.kill();
    }

    /// Returns the flag that makes a site use the shared log on this server.
    pub(crate) fn option(&self) -> String {
        Self::option_at(self.port)
    }

    /// Returns the flag for a log at another port, such as that of a proxy.
    pub(crate) fn option_at(port: u16) -> String {
        format!("--log nats://ann:s3cret@127.0.0.1:{port}/shop")
    }

    /// Sends a NATS request, and returns the JSON reply. Panics if the reply is an error.
    pub(crate) fn request(&self, subject: &str, body: &str) -> Value {
        let mut stream = connect(self.port);

        let login = r#"CONNECT {"verbose":false,"user":"ann","pass":"s3cret"}"#;
        write!(
            stream,
            "{login}\r\nSUB reply 1\r\nPUB {subject} reply {}\r\n{body}\r\n",
            body.len()
        )
        .unwrap();

        let mut lines = BufReader::new(stream).lines().map(Result::unwrap);
        assert!(lines.any(|line| line.starts_with("MSG")));
        let reply: Value = serde_json::from_str(&lines.next().unwrap()).unwrap();
        assert!(reply["error"].is_null(), "{subject}: {reply}");
        reply
    }

    /// Changes a setting of a stream.
    pub(crate) fn configure(&self, stream: &str, setting: &str, value: i64) {
        let mut config =
            self.request(&format!("$JS.API.STREAM.INFO.{stream}"), "")["config"].take();
        config[setting] = value.into();
        self.request(
            &format!("$JS.API.STREAM.UPDATE.{stream}"),
            &config.to_string(),
        );
    }

    /// Returns one subject for each snapshot: the one that holds its chunks.
    pub(crate) fn snapshots(&self) -> Vec<String> {
        let info = self.request(
            "$JS.API.STREAM.INFO.OBJ_shop",
            r#"{"subjects_filter":"$O.shop.C.>"}"#,
        );
        info["state"]["subjects"]
            .as_object()
            .into_iter()
            .flat_map(|subjects| subjects.keys().cloned())
            .collect()
    }

    /// Returns the directory with the messages of a stream.
    pub(crate) fn messages_dir(&self, stream: &str) -> PathBuf {
        self.dir
            .path()
            .join("jetstream/$G/streams")
            .join(stream)
            .join("msgs")
    }
}
