//! The address of a Redis-compatible server, as people and hosting providers write it.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use percent_encoding::percent_decode_str;
use quipu_site::split_address;

use super::DEFAULT_PORT;

/// The reason why a text is not a [`ServerUrl`]. It never quotes the text, which can have a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.as_str())]
pub enum ParseUrlError {
    /// The text has none of the accepted formats.
    Malformed,
    /// The URL has a query or a fragment.
    HasOptions,
    /// A percent-encoded part is not UTF-8.
    NotUtf8,
}

impl ParseUrlError {
    /// Returns the message.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Malformed => {
                "expected HOST:PORT, such as 127.0.0.1:6379, or redis[s]://[[USER]:PASSWORD@]HOST[:PORT]"
            }
            Self::HasOptions => "options after `?` are not supported: remove them, and use flags",
            Self::NotUtf8 => "a percent-encoded part is not UTF-8: write `%` itself as %25",
        }
    }
}

/// The socket of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Location {
    /// `HOST:PORT`.
    Tcp(String),
    /// The path of a Unix socket.
    Unix(PathBuf),
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(address) => f.write_str(address),
            Self::Unix(path) => path.display().fmt(f),
        }
    }
}

/// `HOST:PORT`, the path of a socket, or a URL with the scheme `redis(s)`, `valkey(s)` or `unix`.
///
/// Neither `Debug` nor an error of the parser shows the password.
#[derive(Clone, PartialEq, Eq)]
pub struct ServerUrl {
    /// The socket.
    pub location: Location,
    /// True for `rediss` and `valkeys`.
    pub uses_tls: bool,
    /// The user, or an empty text.
    pub user: String,
    /// The password, or an empty text.
    pub password: String,
    /// The number of the database in the path, or 0.
    pub database: u32,
}

impl fmt::Debug for ServerUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.location.fmt(f)
    }
}

impl FromStr for ServerUrl {
    type Err = ParseUrlError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.trim();
        let plain = |location| Self {
            location,
            uses_tls: false,
            user: String::new(),
            password: String::new(),
            database: 0,
        };

        let Some((scheme, rest)) = text.split_once("://") else {
            let is_path = text.starts_with('/') || text.starts_with("./");
            let location = if is_path {
                Location::Unix(text.into())
            } else {
                tcp(text).ok_or(ParseUrlError::Malformed)?
            };
            return Ok(plain(location));
        };

        // People paste passwords without encoding them, so the last `@` counts. As in redis-cli, a single
        // name before it is a password.
        let (login, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
        let (user, password) = login.split_once(':').unwrap_or(("", login));
        if rest.contains(['?', '#']) {
            return Err(ParseUrlError::HasOptions);
        }

        let scheme = scheme.to_ascii_lowercase();
        let url = match &*scheme {
            "unix" | "redis+unix" if rest.starts_with('/') => {
                plain(Location::Unix(decode(rest)?.into()))
            }
            "redis" | "rediss" | "valkey" | "valkeys" => {
                let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
                let has_port = host.contains(':') && !host.ends_with(']');
                let location = if has_port {
                    tcp(host)
                } else {
                    tcp(&format!("{host}:{DEFAULT_PORT}"))
                };
                let database = if path.is_empty() {
                    0
                } else {
                    path.parse().map_err(|_| ParseUrlError::Malformed)?
                };

                Self {
                    uses_tls: matches!(&*scheme, "rediss" | "valkeys"),
                    database,
                    ..plain(location.ok_or(ParseUrlError::Malformed)?)
                }
            }
            _ => return Err(ParseUrlError::Malformed),
        };

        Ok(Self {
            user: decode(user)?,
            password: decode(password)?,
            ..url
        })
    }
}

/// Parses `HOST:PORT`.
fn tcp(address: &str) -> Option<Location> {
    let (host, port) = split_address(address);
    let is_allowed = |character: char| character.is_alphanumeric() || ".-_:%".contains(character);
    let is_valid = !host.is_empty() && host.chars().all(is_allowed) && port.is_some();
    is_valid.then(|| Location::Tcp(address.to_owned()))
}

fn decode(text: &str) -> Result<String, ParseUrlError> {
    let decoded = percent_decode_str(text).decode_utf8();
    decoded.map(Into::into).map_err(|_| ParseUrlError::NotUtf8)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_as_providers_write_them() {
        for (text, read) in [
            (" localhost:7001", "localhost:7001 false   0"),
            ("redis://cache", "cache:6379 false   0"),
            (
                "REDISS://ann:p%40ss@[::1]:6380/2",
                "[::1]:6380 true ann p@ss 2",
            ),
            (
                "valkeys://:a/b@c#d:e@[::1]/",
                "[::1]:6379 true  a/b@c#d:e 0",
            ),
            ("redis://word@h:1", "h:1 false  word 0"),
            (
                "unix://:word@/run/a%20b.sock",
                "/run/a b.sock false  word 0",
            ),
            ("./quipu.sock", "./quipu.sock false   0"),
        ] {
            let ServerUrl {
                location,
                uses_tls,
                user,
                password,
                database,
            } = text.parse().unwrap();
            assert_eq!(
                format!("{location} {uses_tls} {user} {password} {database}"),
                read
            );
        }

        for text in [
            "",
            "host",
            "word@h:1",
            "redis://",
            "redis://:word",
            "http://h:1",
            "redis://h/a",
            "redis://h?db=1",
        ] {
            assert!(text.parse::<ServerUrl>().is_err(), "{text}");
        }
    }

    #[test]
    fn no_text_before_the_last_at_sign_is_shown() {
        let mut random = fastrand::Rng::with_seed(1);
        let parts = [
            "SECRET", ":", "@", "/", "%", "?", "#", "[", "]", "1", "é", "://", " ",
        ];
        for _ in 0..10_000 {
            let login: String = (0..random.usize(..6))
                .map(|_| parts[random.usize(..parts.len())])
                .collect();
            let scheme = ["redis://", "rediss://", "unix://", "x"][random.usize(..4)];
            let shown = format!(
                "{:?}",
                format!("{scheme}{login}@host:1").parse::<ServerUrl>()
            );
            assert!(!shown.contains("SECRET"), "{login}");
        }
    }
}
