//! The parsers of the values of settings, and [`Show`], their format in `CONFIG GET`.

#![expect(clippy::unnecessary_wraps, reason = "all parsers have one signature")]

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::str::FromStr;

use quipu_store::{ELECTED, Mode, Policy, parse_integer, prefix_of};

use super::error::SettingError;
use crate::config::network::{MIN_TOKEN_SECRET, TlsRule};
use crate::config::service::{LogFormat, MAX_RANGES};
use crate::config::url::{Location, ServerUrl};
use crate::config::{Fsync, size};
use crate::logging::Level;
use crate::slots::numbers;

/// The smallest `maxmemory` without a unit that is a plausible limit both in bytes and in megabytes.
const AMBIGUOUS_MEMORY: u64 = 1_000_000;

/// The smallest `maxmemory` without a unit that is read as bytes. In megabytes, it would be over 10 terabytes.
const MEMORY_IN_BYTES: u64 = 10_000_000;

/// Parses a type that has a parser of its own.
pub(super) fn parse<T: FromStr<Err: Into<SettingError>>>(text: &str) -> Result<T, SettingError> {
    text.parse().map_err(Into::into)
}

pub(super) fn any_text(text: &str) -> Result<String, SettingError> {
    Ok(text.to_owned())
}

/// Parses one word. Sentinel clients split the message about a new master at spaces.
pub(super) fn word(text: &str) -> Result<String, SettingError> {
    if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(SettingError::NotOneWord);
    }
    any_text(text)
}

pub(super) fn path(text: &str) -> Result<PathBuf, SettingError> {
    Ok(expand_home(text))
}

/// Replaces a leading `~` with the home directory, as a shell does. A path that exists as it is written stays, because a
/// server may have stored its data there.
pub(super) fn expand_home(text: &str) -> PathBuf {
    let path = Path::new(text);
    match (path.strip_prefix("~"), std::env::home_dir()) {
        (Ok(rest), Some(home)) if !path.exists() => home.join(rest),
        _ => path.to_owned(),
    }
}

/// Parses a path that `CONFIG SET` can remove with an empty text.
pub(super) fn optional_path(text: &str) -> Result<Option<PathBuf>, SettingError> {
    Ok((!text.is_empty()).then(|| expand_home(text)))
}

pub(super) fn yes_no(text: &str) -> Result<bool, SettingError> {
    match &*text.to_ascii_lowercase() {
        "yes" => Ok(true),
        "no" => Ok(false),
        _ => Err(SettingError::NotYesOrNo),
    }
}

/// Parses an integer as Redis does, without a plus sign or leading zeros. It must fit into `T`.
pub(super) fn at_least<T: TryFrom<i64>>(text: &str, min: i64) -> Result<T, SettingError> {
    let number = parse_integer(text.as_bytes()).ok_or(SettingError::NotInteger)?;
    if number < min {
        return Err(SettingError::TooSmall { min });
    }
    T::try_from(number).map_err(|_| SettingError::TooLarge)
}

/// Parses an integer from 0.
pub(super) fn natural<T: TryFrom<i64>>(text: &str) -> Result<T, SettingError> {
    at_least(text, 0)
}

/// Parses an integer from 1.
pub(super) fn positive<T: TryFrom<i64>>(text: &str) -> Result<T, SettingError> {
    at_least(text, 1)
}

/// Parses the seconds of `tcp-keepalive`. A longer time than the system supports is shortened.
pub(super) fn keepalive(text: &str) -> Result<u16, SettingError> {
    Ok(natural::<u32>(text)?.try_into().unwrap_or(u16::MAX))
}

pub(super) fn election_timeout(text: &str) -> Result<u64, SettingError> {
    match text.parse() {
        Ok(millis @ 300..=60_000) => Ok(millis),
        _ => Err(SettingError::ElectionTimeout),
    }
}

pub(super) fn percentiles(text: &str) -> Result<Vec<f64>, SettingError> {
    let percent = |word: &str| match word.parse() {
        Ok(percent @ 0.0..=100.0) => Ok(percent),
        _ => Err(SettingError::InvalidPercentiles),
    };
    text.split_whitespace().map(percent).collect()
}

/// Parses the permissions of a file.
pub(super) fn permissions(text: &str) -> Result<u32, SettingError> {
    match u32::from_str_radix(text, 8) {
        Ok(mode @ ..=0o777) => Ok(mode),
        _ => Err(SettingError::Permissions),
    }
}

/// Parses a size, or `auto` as `None`.
pub(super) fn bytes_or_auto(text: &str) -> Result<Option<u64>, SettingError> {
    let is_auto = text.eq_ignore_ascii_case("auto");
    (!is_auto).then(|| bytes(text)).transpose()
}

/// Formats the result of [`bytes_or_auto`].
pub(super) fn show_or_auto(bytes: Option<u64>) -> String {
    bytes.map_or_else(|| "auto".to_owned(), |bytes| bytes.to_string())
}

/// Parses a size such as `100mb`.
pub(super) fn bytes(text: &str) -> Result<u64, SettingError> {
    size(text).ok_or(SettingError::NotSize)
}

/// Parses the size limit of a stream in NATS.
pub(super) fn stream_size(text: &str) -> Result<u64, SettingError> {
    let bytes = size(text).filter(|bytes| *bytes >= 128 << 20);
    bytes.ok_or(SettingError::StreamSize)
}

/// Parses `maxmemory` at the start. A small number without a unit counts megabytes, where Redis counts bytes.
pub(super) fn memory_limit(text: &str) -> Result<u64, SettingError> {
    match without_unit(text) {
        Some(megabytes @ ..MEMORY_IN_BYTES) => Ok(megabytes << 20),
        _ => size(text).ok_or(SettingError::Memory),
    }
}

/// Returns a warning if `maxmemory` is a plausible limit both in bytes and in megabytes.
pub(super) fn memory_warning(text: &str) -> Option<String> {
    let number = without_unit(text).filter(|number| *number >= AMBIGUOUS_MEMORY)?;
    let unit = if number < MEMORY_IN_BYTES {
        "megabytes, but Redis reads bytes"
    } else {
        "bytes, as in Redis"
    };
    Some(format!(
        "maxmemory {number} has no unit, and is read as {unit}: write {number}b or {number}mb"
    ))
}

/// Returns a warning if an amount of disk space has no unit, and is so small that megabytes were probably meant.
pub(super) fn disk_size_warning(name: &str, text: &str) -> Option<String> {
    let number = without_unit(text).filter(|number| (1..100_000).contains(number))?;
    Some(format!(
        "{name} {number} has no unit, and is read as bytes: write {number}b or {number}mb"
    ))
}

/// Returns the number in a size that has no unit.
fn without_unit(text: &str) -> Option<u64> {
    size(text).filter(|_| text.ends_with(|last: char| last.is_ascii_digit()))
}

/// Parses a number of ranges or of processes.
pub(super) fn range_count(text: &str) -> Result<u16, SettingError> {
    match text.parse() {
        Ok(count @ 1..=MAX_RANGES) => Ok(count),
        _ => Err(SettingError::RangeCount),
    }
}

pub(super) fn range_numbers(text: &str) -> Result<Vec<u16>, SettingError> {
    numbers(text).ok_or(SettingError::RangeNumbers)
}

/// Parses the name of a site. It has no control characters, because lists of sites have one name per line.
pub(super) fn site_name(text: &str) -> Result<String, SettingError> {
    if text.contains(char::is_control) {
        return Err(SettingError::SiteNameWithControl);
    }
    if text == ELECTED {
        return Err(SettingError::SiteNameReserved);
    }
    any_text(text)
}

/// Parses the consistency mode of a key prefix, or of all keys.
pub(super) fn prefix_mode(text: &str) -> Result<(Vec<u8>, Mode), SettingError> {
    let (prefix, mode) = text.rsplit_once('=').unwrap_or(("", text));
    let mode = mode.trim().parse().map_err(|_| SettingError::Mode)?;
    Ok((prefix_of(prefix.trim().as_bytes()).to_vec(), mode))
}

/// Parses an entry of `merge`. A space or a mode in it is a mistake, which would silently leave the keys strong.
pub(super) fn merged_prefix(text: &str) -> Result<String, SettingError> {
    let text = text.trim();
    if text.contains(char::is_whitespace) || prefix_mode(text).is_ok() {
        return Err(SettingError::MergedPrefix);
    }
    Ok(String::from_utf8_lossy(prefix_of(text.as_bytes())).into_owned())
}

/// Returns a warning if a prefix seems to begin with another entry of `consistency`, as in `strong cart:=local`.
pub(super) fn missing_comma_warning(prefix: &[u8]) -> Option<String> {
    let prefix = String::from_utf8_lossy(prefix);
    let (entry, _) = prefix.split_once(' ')?;
    prefix_mode(entry).ok()?;
    Some(format!(
        "consistency: `{prefix}` is read as one prefix, so `{entry}` has no effect: separate the entries with a comma"
    ))
}

pub(super) fn host_and_port(text: &str) -> Result<String, SettingError> {
    let (host, port) = text.rsplit_once(':').unwrap_or_default();
    if host.is_empty() || host.contains(['/', '@']) || port.parse::<u16>().is_err() {
        return Err(SettingError::HostAndPort);
    }
    any_text(text)
}

/// Parses the address of another site.
pub(super) fn peer(text: &str) -> Result<ServerUrl, SettingError> {
    let url: ServerUrl = text.parse()?;
    match url.location {
        Location::Tcp(_) => Ok(url),
        Location::Unix(_) => Err(SettingError::PeerNotTcp),
    }
}

/// Parses the URLs of one or more NATS servers, separated by commas.
pub(super) fn nats_urls(text: &str) -> Result<String, SettingError> {
    let is_valid = |server: &str| {
        let rest = server
            .trim()
            .strip_prefix("nats://")
            .or_else(|| server.trim().strip_prefix("tls://"));
        let (host, name) = rest
            .map(|rest| rest.split_once('/').unwrap_or((rest, "")))
            .unwrap_or_default();
        !host.is_empty()
            && name
                .chars()
                .all(|one| one.is_ascii_alphanumeric() || matches!(one, '-' | '_'))
    };

    if !text.split(',').all(is_valid) {
        return Err(SettingError::LogAddress);
    }
    any_text(text)
}

/// Parses an address to listen on. A port without an address means 127.0.0.1.
pub(super) fn listen_address(text: &str) -> Result<SocketAddr, SettingError> {
    match text
        .strip_prefix("localhost:")
        .unwrap_or(text)
        .parse::<u16>()
    {
        Ok(port) => Ok((Ipv4Addr::LOCALHOST, port).into()),
        Err(_) => text.parse().map_err(|_| SettingError::ListenAddress),
    }
}

/// Parses addresses to listen on, in Redis's notation: `*` and `::*` mean all, and a leading `-` means if available.
pub(super) fn interfaces(text: &str) -> Result<Vec<IpAddr>, SettingError> {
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
                return Err(SettingError::Host {
                    host: host.to_owned(),
                });
            }
        }
    }
    Ok(addresses)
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

/// Parses the origin of a web page, as browsers send it.
pub(super) fn origin(text: &str) -> Result<String, SettingError> {
    let host = text
        .strip_prefix("https://")
        .or_else(|| text.strip_prefix("http://"))
        .unwrap_or_default();
    if host.is_empty() || host.contains(['/', '*']) {
        return Err(SettingError::Origin);
    }
    any_text(text)
}

/// Parses a secret that is too long to be guessed from a token.
pub(super) fn token_secret(text: &str) -> Result<String, SettingError> {
    if text.len() < MIN_TOKEN_SECRET {
        return Err(SettingError::TokenSecret);
    }
    any_text(text)
}

pub(super) fn log_format(text: &str) -> Result<LogFormat, SettingError> {
    let mut formats = [LogFormat::Text, LogFormat::Json].into_iter();
    formats
        .find(|format| format.name() == text)
        .ok_or_else(|| SettingError::LogFormat {
            name: text.to_owned(),
        })
}

/// Parses `supervised`. Returns true if systemd is notified.
pub(super) fn supervised(text: &str) -> Result<bool, SettingError> {
    match &*text.to_ascii_lowercase() {
        "systemd" | "auto" => Ok(true),
        "no" => Ok(false),
        _ => Err(SettingError::Supervised),
    }
}

/// A value that `CONFIG GET` can return.
pub(super) trait Show {
    fn show(&self) -> String;
}

macro_rules! show_by_display {
    ($($type:ty),*) => {$(
        impl Show for $type {
            fn show(&self) -> String {
                self.to_string()
            }
        }
    )*};
}

show_by_display!(u16, u32, u64, usize, i64, f64, String);
show_by_display!(IpAddr, SocketAddr, Fsync, Level, Policy);

impl Show for bool {
    fn show(&self) -> String {
        if *self { "yes" } else { "no" }.to_owned()
    }
}

impl Show for PathBuf {
    fn show(&self) -> String {
        self.display().to_string()
    }
}

impl Show for TlsRule {
    fn show(&self) -> String {
        self.name().to_owned()
    }
}

impl Show for LogFormat {
    fn show(&self) -> String {
        self.name().to_owned()
    }
}

/// The consistency mode of a prefix.
impl Show for (Vec<u8>, Mode) {
    fn show(&self) -> String {
        match self {
            (prefix, mode) if prefix.is_empty() => mode.to_string(),
            (prefix, mode) => format!("{}={mode}", String::from_utf8_lossy(prefix)),
        }
    }
}

impl<T: Show> Show for &T {
    fn show(&self) -> String {
        T::show(self)
    }
}

/// A missing value is an empty text.
impl<T: Show> Show for Option<T> {
    fn show(&self) -> String {
        self.as_ref().map_or_else(String::new, T::show)
    }
}

/// Spaces separate the values, as in Redis.
impl<T: Show> Show for Vec<T> {
    fn show(&self) -> String {
        self.iter().map(T::show).collect::<Vec<_>>().join(" ")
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
            assert_eq!(
                (memory_limit(text).unwrap(), memory_warning(text).is_some()),
                (bytes, warns),
                "{text}"
            );
        }
    }

    #[test]
    fn addresses_have_the_notation_of_redis() {
        let read = |text: &str| interfaces(text).map(|addresses| format!("{addresses:?}"));
        assert_eq!(read("* ::*").unwrap(), "[0.0.0.0, ::]");
        assert_eq!(
            read("localhost -192.0.2.1 -127.0.0.2").unwrap(),
            "[127.0.0.1, 127.0.0.2]"
        );
        assert!(read("6379").is_err());
    }
}
