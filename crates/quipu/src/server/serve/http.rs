//! The flags of the HTTP API and of the metrics endpoint.

use std::net::{Ipv4Addr, SocketAddr};
use std::str::FromStr;

use clap::Args;
use quipu_server::{Http, MIN_TOKEN_SECRET};

use super::help::{NETWORK, SECURITY};
use super::{InvalidValue, OrEmpty, first, first_list, value, values};
use crate::server::connection::RedactingParser;

#[derive(Args, Clone, Debug)]
pub(super) struct HttpFlags {
    /// Port, or address and port, of the HTTP API [default: none]
    #[arg(long, value_name = "[ADDRESS:]PORT", env = "QUIPU_HTTP", help_heading = NETWORK)]
    http: Option<OrEmpty<Address>>,
    /// Origin whose web pages may call the HTTP API (CORS), such as `https://shop.example`; repeatable
    #[arg(
        long,
        value_name = "ORIGIN",
        env = "QUIPU_HTTP_ORIGIN",
        value_delimiter = ',',
        help_heading = NETWORK
    )]
    http_origin: Vec<OrEmpty<Origin>>,
    /// Secret of at least 32 bytes that signs the tokens of web pages; repeatable, to replace a secret
    #[arg(
        long,
        value_name = "SECRET",
        env = "QUIPU_TOKEN_SECRET",
        hide_env_values = true,
        value_parser = RedactingParser::<OrEmpty<TokenSecret>>::new(),
        help_heading = SECURITY
    )]
    token_secret: Vec<OrEmpty<TokenSecret>>,
    /// Port, or address and port, that serves only /metrics for Prometheus, /health and /ready, without a password [default: none]
    #[arg(long, value_name = "[ADDRESS:]PORT", env = "QUIPU_METRICS", help_heading = NETWORK)]
    metrics: Option<OrEmpty<Address>>,
}

impl HttpFlags {
    /// Returns these settings, with the missing ones taken from `other`.
    pub(super) fn or(self, other: Self) -> Self {
        Self {
            http: first(self.http, other.http),
            http_origin: first_list(self.http_origin, other.http_origin),
            token_secret: first_list(self.token_secret, other.token_secret),
            metrics: first(self.metrics, other.metrics),
        }
    }

    pub(super) fn settings(self) -> Http {
        Http {
            address: value(self.http).map(|address| address.0),
            metrics: value(self.metrics).map(|address| address.0),
            origins: values(self.http_origin)
                .into_iter()
                .map(|origin| origin.0)
                .collect(),
            token_secrets: values(self.token_secret)
                .into_iter()
                .map(|secret| secret.0)
                .collect(),
        }
    }
}

/// A secret that is too long to be guessed from a token.
#[derive(Clone, Debug)]
struct TokenSecret(String);

impl FromStr for TokenSecret {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text.len() < MIN_TOKEN_SECRET {
            return Err(InvalidValue::TokenSecret);
        }
        Ok(Self(text.to_owned()))
    }
}

/// An address to listen on. A port without an address means 127.0.0.1.
#[derive(Clone, Copy, Debug)]
struct Address(SocketAddr);

impl FromStr for Address {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let port = text
            .strip_prefix("localhost:")
            .unwrap_or(text)
            .parse::<u16>();
        let address = port
            .map(|port| (Ipv4Addr::LOCALHOST, port).into())
            .or_else(|_| text.parse());
        address.map(Self).map_err(|_| InvalidValue::ListenAddress)
    }
}

/// The origin of a web page, as browsers send it.
#[derive(Clone, Debug)]
struct Origin(String);

impl FromStr for Origin {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let host = text
            .strip_prefix("https://")
            .or_else(|| text.strip_prefix("http://"))
            .unwrap_or_default();
        if host.is_empty() || host.contains(['/', '*']) {
            return Err(InvalidValue::Origin);
        }
        Ok(Self(text.to_owned()))
    }
}
