//! The types and parsers of setting values, and the functions that merge a setting from two sources.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, TcpListener, ToSocketAddrs};
use std::num::ParseIntError;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use quipu_server::{ELECTED, Location, Mode, ParseUrlError, ServerUrl, prefix_of, size};

use super::ranges::MAX_RANGES;

/// The reason why the value of a setting is invalid. Variants for settings that can hold a password carry no value.
#[derive(Debug, thiserror::Error)]
pub(super) enum InvalidValue {
    #[error("expected yes or no")]
    YesNo,
    #[error("expected a size with a unit, such as 500mb or 2gb")]
    Memory,

    #[error("`{host}` is neither an IP address nor a known host name")]
    Host { host: String },
    #[error("expected HOST:PORT, such as 127.0.0.1:6379")]
    HostAndPort,
    #[error(transparent)]
    Url(ParseUrlError),
    #[error("sites link over TCP: expected HOST:PORT")]
    PeerNotTcp,

    #[error("a site name must not contain line breaks, tabs or other control characters")]
    SiteNameWithControl,
    #[error("this name is reserved for the elected home: choose another one")]
    SiteNameReserved,
    #[error("expected local, decisions or strong, or PREFIX=MODE such as cart:=local")]
    Mode,
    #[error("expected milliseconds from 300 to 60000: a heartbeat is sent every 100 ms")]
    ElectionTimeout,

    #[error("give a number from 1 to {MAX_RANGES}")]
    RangeCount,
    #[error("expected range numbers, counted from 0, such as 0-3 or 0,2,5")]
    RangeNumbers,
    #[error(
        "the address of a shared log is nats://HOST:PORT or nats://HOST:PORT/NAME, with `/` and `,` in a password written as %2F and %2C (for log messages, see --logfile)"
    )]
    LogAddress,
    #[error("expected a size of at least 128mb: the log grows by 64mb before it is compacted")]
    StreamSize,

    #[error("give a port, or ADDRESS:PORT such as 0.0.0.0:8080 or [::1]:8080")]
    ListenAddress,
    #[error("an origin is a scheme and a host without a path, such as https://shop.example")]
    Origin,
    #[error("a token secret needs at least 32 bytes: make one with `openssl rand -hex 32`")]
    TokenSecret,

    #[error("`{name}` is not one of: text, json")]
    LogFormat { name: String },
    #[error("expected systemd, auto or no")]
    Supervised,
    #[error("expected an octal number up to 777, such as 770")]
    Permissions,
}

/// A setting's value, or `None` for an empty string. That counts as not set, because service managers and containers
/// pass on variables even if they have no value.
#[derive(Clone, Debug)]
pub(super) struct OrEmpty<T>(pub(super) Option<T>);

impl<T: FromStr> FromStr for OrEmpty<T> {
    type Err = T::Err;

    fn from_str(text: &str) -> Result<Self, T::Err> {
        if text.is_empty() {
            Ok(Self(None))
        } else {
            text.parse().map(|value| Self(Some(value)))
        }
    }
}

/// Returns the first value that is set.
pub(super) fn first<T>(one: Option<OrEmpty<T>>, other: Option<OrEmpty<T>>) -> Option<OrEmpty<T>> {
    one.filter(|given| given.0.is_some()).or(other)
}

/// Returns the first list that has a value that is set.
pub(super) fn first_list<T>(one: Vec<OrEmpty<T>>, other: Vec<OrEmpty<T>>) -> Vec<OrEmpty<T>> {
    if one.iter().any(|given| given.0.is_some()) {
        one
    } else {
        other
    }
}

/// Returns the value of a setting, or `None` if it is missing or empty.
pub(super) fn value<T>(given: Option<OrEmpty<T>>) -> Option<T> {
    given.and_then(|given| given.0)
}

/// Returns the values of a list setting, without the empty ones.
pub(super) fn values<T>(given: Vec<OrEmpty<T>>) -> Vec<T> {
    given.into_iter().filter_map(|given| given.0).collect()
}

/// The name of a site. It has no control characters, because lists of sites have one name per line.
#[derive(Clone, Debug)]
pub(super) struct SiteName(pub(super) String);

impl FromStr for SiteName {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text.contains(char::is_control) {
            return Err(InvalidValue::SiteNameWithControl);
        }
        if text == ELECTED {
            return Err(InvalidValue::SiteNameReserved);
        }
        Ok(Self(text.to_owned()))
    }
}

/// A host with a port.
#[derive(Clone, Debug)]
pub(super) struct Address(pub(super) String);

impl FromStr for Address {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (host, port) = text.rsplit_once(':').unwrap_or_default();
        let is_valid =
            !host.is_empty() && !host.contains(['/', '@']) && port.parse::<u16>().is_ok();
        if is_valid {
            Ok(Self(text.to_owned()))
        } else {
            Err(InvalidValue::HostAndPort)
        }
    }
}

/// The address of another site.
#[derive(Clone, Debug)]
pub(super) struct Peer(pub(super) ServerUrl);

impl FromStr for Peer {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let url: ServerUrl = text.parse().map_err(InvalidValue::Url)?;
        if matches!(url.location, Location::Tcp(_)) {
            Ok(Self(url))
        } else {
            Err(InvalidValue::PeerNotTcp)
        }
    }
}

/// The consistency mode of a key prefix, or of all keys.
#[derive(Clone, Debug)]
pub(super) struct PrefixMode(pub(super) Vec<u8>, pub(super) Mode);

impl FromStr for PrefixMode {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (prefix, mode) = text.rsplit_once('=').unwrap_or(("", text));
        let mode = mode.trim().parse().map_err(|_| InvalidValue::Mode)?;
        Ok(Self(prefix_of(prefix.trim().as_bytes()).to_vec(), mode))
    }
}

/// Resolves a relative path against `directory`. An absolute path stays unchanged.
pub(super) fn resolve(path: &mut Option<OrEmpty<PathBuf>>, directory: &Path) {
    if let Some(OrEmpty(Some(path))) = path {
        *path = directory.join(&*path);
    }
}

/// Parses a port. For a service `quipu`, Kubernetes sets `QUIPU_PORT=tcp://HOST:PORT`, which counts as unset.
pub(super) fn port(text: &str) -> Result<OrEmpty<u16>, ParseIntError> {
    let is_injected =
        text.starts_with("tcp://") && std::env::vars_os().any(|(_, value)| value == text);
    if is_injected {
        Ok(OrEmpty(None))
    } else {
        text.parse()
    }
}

/// A setting that is on or off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct YesNo(pub(super) bool);

impl FromStr for YesNo {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match &*text.to_ascii_lowercase() {
            "yes" => Ok(Self(true)),
            "no" => Ok(Self(false)),
            _ => Err(InvalidValue::YesNo),
        }
    }
}

/// Addresses to listen on, in Redis's notation: `*` and `::*` mean all, and a leading `-` means if available.
#[derive(Clone, Debug)]
pub(super) struct Interfaces(pub(super) Vec<IpAddr>);

impl FromStr for Interfaces {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, InvalidValue> {
        let mut addresses = Vec::new();
        for word in text.split_whitespace() {
            let (host, is_optional) = word
                .strip_prefix('-')
                .map_or((word, false), |host| (host, true));
            match resolve_host(host) {
                // Binding a free port tests whether this machine has the address.
                Some(address) if is_optional && TcpListener::bind((address, 0)).is_err() => {}
                Some(address) => addresses.push(address),
                None if is_optional => {}
                None => {
                    return Err(InvalidValue::Host {
                        host: host.to_owned(),
                    });
                }
            }
        }
        Ok(Self(addresses))
    }
}

/// Returns the IP address for a wildcard, an address or a host name. Prefers IPv4.
fn resolve_host(host: &str) -> Option<IpAddr> {
    match host {
        "*" => Some(Ipv4Addr::UNSPECIFIED.into()),
        "::*" => Some(Ipv6Addr::UNSPECIFIED.into()),
        // The resolver would read `10.1` and `6379` as addresses.
        _ if !host.contains(char::is_alphabetic) => host.parse().ok(),
        _ => (host, 0)
            .to_socket_addrs()
            .ok()?
            .map(|address| address.ip())
            .min_by_key(IpAddr::is_ipv6),
    }
}

/// The value of `maxmemory`. Without a unit, Redis counts bytes, and earlier releases count megabytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Memory {
    Bytes(u64),
    WithoutUnit(u64),
}

impl Memory {
    /// The smallest number without a unit that is a plausible limit both in bytes and in megabytes.
    const AMBIGUOUS: u64 = 1_000_000;

    /// The smallest number without a unit that is read as bytes. In megabytes, it would be over 10 terabytes.
    const IN_BYTES: u64 = 10_000_000;

    pub(super) const fn bytes(self) -> u64 {
        match self {
            Self::WithoutUnit(megabytes @ ..Self::IN_BYTES) => megabytes << 20,
            Self::WithoutUnit(bytes) | Self::Bytes(bytes) => bytes,
        }
    }

    /// Returns a warning if Redis or an earlier release reads another plausible limit.
    pub(super) fn warning(self) -> Option<String> {
        let Self::WithoutUnit(number @ Self::AMBIGUOUS..) = self else {
            return None;
        };
        let unit = if number < Self::IN_BYTES {
            "megabytes, but Redis reads bytes"
        } else {
            "bytes, as in Redis"
        };
        Some(format!(
            "maxmemory {number} has no unit, and is read as {unit}: write {number}b or {number}mb"
        ))
    }
}

impl FromStr for Memory {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let has_unit = !text.ends_with(|last: char| last.is_ascii_digit());
        let memory = size(text).map(if has_unit {
            Self::Bytes
        } else {
            Self::WithoutUnit
        });
        memory.ok_or(InvalidValue::Memory)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_without_a_unit_counts_megabytes_unless_no_machine_has_that_many() {
        for (text, bytes, warns) in [
            ("0", 0, false),
            ("100", 100 << 20, false),
            ("2097152", 2 << 40, true),
            ("1073741824", 1 << 30, true),
            ("1073741824b", 1 << 30, false),
            ("2GB", 2 << 30, false),
        ] {
            let memory: Memory = text.parse().unwrap();
            assert_eq!(
                (memory.bytes(), memory.warning().is_some()),
                (bytes, warns),
                "{text}"
            );
        }
    }

    #[test]
    fn addresses_have_the_notation_of_redis() {
        let read = |text: &str| {
            text.parse::<Interfaces>()
                .map(|read| format!("{:?}", read.0))
        };
        assert_eq!(read("* ::*").unwrap(), "[0.0.0.0, ::]");
        assert_eq!(
            read("localhost -192.0.2.1 -127.0.0.2").unwrap(),
            "[127.0.0.1, 127.0.0.2]"
        );
        assert!(read("6379").is_err());
    }
}
