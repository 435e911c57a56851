//! The name and the address of a server.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv6Addr};
use std::str::FromStr;

use quipu_server::{ELECTED, join_address, split_address};

use super::InitError;

/// The suffix of a removed site's directory.
pub(super) const REMOVED: &str = ".removed";

/// The names in every certificate that serve a server's own machine, and forwarded ports.
pub(super) const LOCAL_NAMES: [&str; 3] = ["localhost", "127.0.0.1", "::1"];

/// A server as the command line names it: `[NAME=]HOST[:PORT]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberSpec {
    /// The given name, the first label of the host name, or the IPv4 address.
    pub(super) name: String,
    /// `None` if the text has no host other than the name.
    pub(super) host: Option<String>,
    pub(super) port: Option<u16>,
}

/// A host name or an IP address for a certificate.
#[derive(Clone, Debug)]
pub struct AltName(pub(super) String);

/// A site or a NATS server.
#[derive(Clone, Debug)]
pub(super) struct Member {
    pub(super) name: String,
    /// A host name in lowercase, or an IP address without brackets.
    pub(super) host: String,
    pub(super) port: u16,
}

impl FromStr for MemberSpec {
    type Err = InitError;

    fn from_str(text: &str) -> Result<Self, InitError> {
        if text.contains(',') {
            return Err(InitError::Comma);
        }
        if text.contains("://") {
            return Err(InitError::Url);
        }

        let (name, address) = match text.split_once('=') {
            Some((name, address)) => (Some(name), address),
            None => (None, text),
        };
        let (host, port) = parse_address(address)?;
        let name = name.unwrap_or_else(|| match host.parse::<IpAddr>() {
            Ok(_) => &host,
            Err(_) => address.split(['.', ':']).next().unwrap_or_default(),
        });

        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
        let is_valid = name.starts_with(|first: char| first.is_ascii_alphanumeric())
            && name.len() <= 63
            && name.bytes().all(is_allowed);
        if !is_valid || name == ELECTED || name.ends_with(REMOVED) {
            return Err(InitError::Name(name.to_owned()));
        }

        let is_only_name = text.split(':').next() == Some(name) && host.parse::<IpAddr>().is_err();
        Ok(Self {
            name: name.to_owned(),
            host: (!is_only_name).then_some(host),
            port,
        })
    }
}

impl MemberSpec {
    /// Completes the address. The default host is the name.
    pub(super) fn with_default_port(&self, port: u16) -> Member {
        let host = self.host.as_ref().unwrap_or(&self.name);
        Member {
            name: self.name.clone(),
            host: host.to_ascii_lowercase(),
            port: self.port.unwrap_or(port),
        }
    }
}

impl FromStr for AltName {
    type Err = InitError;

    fn from_str(text: &str) -> Result<Self, InitError> {
        Ok(Self(match text.strip_prefix("*.") {
            Some(domain) => format!("*.{}", parse_host(domain)?),
            None => parse_host(text)?,
        }))
    }
}

impl Member {
    pub(super) fn address(&self) -> String {
        join_address(&self.host, self.port)
    }

    pub(super) fn is_loopback(&self) -> bool {
        self.host == "localhost" || self.host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
    }

    /// Returns the IP address to listen on.
    pub(super) fn bind(&self) -> &str {
        match &*self.host {
            "localhost" => "127.0.0.1",
            host if self.is_loopback() => host,
            host if host.contains(':') => "::",
            _ => "0.0.0.0",
        }
    }

    /// Returns the names of its certificate.
    pub(super) fn certificate_names(&self) -> BTreeSet<String> {
        let names = [&*self.name, &self.host].into_iter().chain(LOCAL_NAMES);
        names.flat_map(parse_host).collect()
    }
}

/// Parses `HOST`, `HOST:PORT`, `[IPV6]:PORT` or an IPv6 address.
pub(super) fn parse_address(text: &str) -> Result<(String, Option<u16>), InitError> {
    if !text.contains(':') || text.ends_with(']') || text.parse::<Ipv6Addr>().is_ok() {
        return Ok((parse_host(text)?, None));
    }
    match split_address(text) {
        (host, Some(port @ 1..)) => Ok((parse_host(host)?, Some(port))),
        _ => Err(InitError::Address(text.to_owned())),
    }
}

/// Returns a host name or an IP address in its canonical form.
fn parse_host(text: &str) -> Result<String, InitError> {
    let is_label = |label: &str| {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_-".contains(&byte);
        (1..=63).contains(&label.len())
            && label.trim_matches('-') == label
            && label.bytes().all(is_allowed)
    };
    // A name that ends with a number is a mistyped address.
    let last = text.rsplit('.').next().unwrap_or_default();
    let is_name = text.len() <= 253
        && text.split('.').all(is_label)
        && !last.bytes().all(|byte| byte.is_ascii_digit());

    match text.trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(ip) if !ip.is_unspecified() && !ip.is_multicast() => Ok(ip.to_string()),
        Err(_) if is_name => Ok(text.to_ascii_lowercase()),
        _ => Err(InitError::Host(text.to_owned())),
    }
}
