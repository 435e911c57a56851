//! `quipu token`: signs a token for the HTTP API.

use std::process::ExitCode;
use std::time::{SystemTime, UNIX_EPOCH};

use clap::{ArgGroup, Args};
use quipu_server::{Claims, MIN_TOKEN_SECRET};
use serde_json::json;

use super::connection::warn_if_given;
use crate::exit::Exit;
use crate::terminal::print_line;

/// Sign a token with which a web page may use some keys over HTTP.
///
/// The token is a JWT (HS256), so an application's server can sign the same with any JWT library.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES, group = ArgGroup::new("rights").required(true).multiple(true))]
pub struct TokenCommand {
    /// Glob pattern of keys that may be read; repeatable
    #[arg(long, value_name = "PATTERN", group = "rights")]
    read: Vec<String>,
    /// Glob pattern of keys that may be read and changed; repeatable
    #[arg(long, value_name = "PATTERN", group = "rights")]
    write: Vec<String>,
    /// Name of the user, for rate limits and presence
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Time until the token expires, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 3600, value_parser = clap::value_parser!(u32).range(1..))]
    ttl: u32,
    /// The server's --token-secret
    #[arg(
        long,
        value_name = "SECRET",
        env = "QUIPU_TOKEN_SECRET",
        hide_env_values = true
    )]
    token_secret: String,
    /// Print the token and its expiry time as JSON
    #[arg(long)]
    json: bool,
}

const EXAMPLES: &str = "\
Examples:
  export QUIPU_TOKEN_SECRET=$(openssl rand -hex 32)
  quipu token --user ada --read 'likes:*' --write cart:ada
  quipu token --write 'note:*' --ttl 86400 --json";

impl TokenCommand {
    pub(crate) fn run(&self) -> Result<ExitCode, Exit> {
        warn_if_given("--token-secret", "QUIPU_TOKEN_SECRET");
        if self.token_secret.len() < MIN_TOKEN_SECRET {
            return Err(Exit::usage(format!(
                "the secret has fewer than {MIN_TOKEN_SECRET} bytes: pass the server's --token-secret"
            )));
        }

        #[expect(clippy::disallowed_methods, reason = "a token expires in real time")]
        let now = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default()
            .as_secs();
        let expires = now + u64::from(self.ttl);
        let claims = Claims {
            user: self.user.clone(),
            expires,
            read: self.read.clone(),
            write: self.write.clone(),
        };
        let token = claims.sign(&self.token_secret);

        print_line(if self.json {
            json!({ "token": token, "expires": expires }).to_string()
        } else {
            token
        });
        Ok(ExitCode::SUCCESS)
    }
}
