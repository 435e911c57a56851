//! The address of a server, with its password.

use std::fmt;
use std::str::FromStr;

use redis::{Client, ConnectionAddr, RedisError};

/// The address of a server: `HOST:PORT`, or `redis://USER:PASSWORD@HOST:PORT`. Displays without the password.
#[derive(Clone, Debug)]
pub struct Address {
    pub(super) client: Client,
}

impl Address {
    /// The address of a server on this machine.
    pub(super) fn local(port: u16) -> Self {
        let client = Client::open(("127.0.0.1", port)).expect("a host and a port need no parsing");
        Self { client }
    }
}

/// Text that is not an [`Address`].
#[derive(Debug, thiserror::Error)]
pub enum AddressError {
    /// The port is missing, a path such as `/0` follows it, or the scheme is not `redis`.
    #[error("{USAGE}")]
    Syntax,
    /// The Redis client rejects the URL.
    #[error("{0}; {USAGE}")]
    Url(RedisError),
}

const USAGE: &str = "give HOST:PORT, or redis://:PASSWORD@HOST:PORT";

impl FromStr for Address {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let url = if text.contains("://") {
            text.to_owned()
        } else {
            format!("redis://{text}")
        };
        let has_port = url
            .rsplit(['@', '/'])
            .next()
            .is_some_and(|host| host.contains(':'));
        if !has_port || !url.starts_with("redis://") {
            return Err(AddressError::Syntax);
        }

        Client::open(url)
            .map(|client| Self { client })
            .map_err(AddressError::Url)
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.client.get_connection_info().addr() {
            ConnectionAddr::Tcp(host, port) if host.contains(':') => write!(f, "[{host}]:{port}"),
            address => address.fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_may_have_a_password_which_is_not_shown() {
        let cases = [
            ("127.0.0.1:7001", "127.0.0.1:7001"),
            ("redis://:sesame@localhost:7001", "localhost:7001"),
            ("redis://me:sesame@[::1]:7001", "[::1]:7001"),
        ];
        for (text, shown) in cases {
            assert_eq!(text.parse::<Address>().unwrap().to_string(), shown);
        }
        for wrong in [
            "",
            "localhost",
            "7001",
            "http://localhost:7001",
            "localhost:port",
            "redis://:sesame@localhost",
        ] {
            let error = wrong.parse::<Address>().unwrap_err().to_string();
            assert!(error.contains("HOST:PORT"), "{wrong}: {error}");
        }
    }
}
