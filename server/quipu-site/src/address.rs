//! Addresses of the form `HOST:PORT`.

/// Splits an address into its host, without brackets, and its port. An address that does not end with a valid port is
/// all host. An IPv6 host needs brackets only if no port follows.
pub fn split_address(address: &str) -> (&str, Option<u16>) {
    let (host, port) = address
        .rsplit_once(':')
        .and_then(|(host, port)| Some((host, Some(port.parse().ok()?))))
        .unwrap_or((address, None));
    (host.trim_matches(['[', ']']), port)
}

/// Returns `HOST:PORT`, with brackets around an IPv6 host.
pub fn join_address(host: &str, port: u16) -> String {
    if host.contains(':') {
        format!("[{host}]:{port}")
    } else {
        format!("{host}:{port}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_split_and_joined() {
        for (address, host) in [("paris:7", "paris"), ("[::1]:7", "::1")] {
            assert_eq!(split_address(address), (host, Some(7)));
            assert_eq!(join_address(host, 7), address);
        }
        assert_eq!(split_address("::1:7"), ("::1", Some(7)));
    }

    #[test]
    fn an_address_without_a_valid_port_is_all_host() {
        for address in ["", "paris", "paris:", "paris:x", "paris:65536"] {
            assert_eq!(split_address(address), (address, None));
        }
        assert_eq!(split_address("[::1]"), ("::1", None));
    }
}
