//! The name constraints of a CA (RFC 5280, section 4.2.1.10). Clients refuse a certificate if any of its names breaks
//! them, even one that they do not use.

use std::net::IpAddr;

use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;

/// Returns true if a CA may sign this host name or IP address.
pub(super) fn permits(authority: &X509Certificate<'_>, name: &str) -> bool {
    let Ok(Some(constraints)) = authority.name_constraints() else {
        return true;
    };
    let constraints = constraints.value;
    let [permitted, excluded] = [
        &constraints.permitted_subtrees,
        &constraints.excluded_subtrees,
    ]
    .map(|subtrees| {
        let subtrees = subtrees.iter().flatten();
        let answers = subtrees.filter_map(|subtree| contains(&subtree.base, name));
        answers.collect::<Vec<_>>()
    });
    (permitted.is_empty() || permitted.contains(&true)) && !excluded.contains(&true)
}

/// Returns whether a subtree has a name, or `None` if it is about another kind of name.
fn contains(subtree: &GeneralName<'_>, name: &str) -> Option<bool> {
    match (subtree, name.parse::<IpAddr>()) {
        (GeneralName::DNSName(domain), Err(_)) => {
            let domain = domain.to_ascii_lowercase();
            let is_whole_label = |rest: &str| {
                rest.is_empty()
                    || rest.ends_with('.')
                    || domain.is_empty()
                    || domain.starts_with('.')
            };
            Some(name.strip_suffix(&domain).is_some_and(is_whole_label))
        }
        (GeneralName::IPAddress(network_and_mask), Ok(address)) => {
            let address = match address {
                IpAddr::V4(address) => address.octets().to_vec(),
                IpAddr::V6(address) => address.octets().to_vec(),
            };
            let (network, mask) = network_and_mask.split_at(network_and_mask.len() / 2);
            let mut bytes = address.iter().zip(network).zip(mask);
            let agrees = bytes.all(|((own, network), mask)| (own ^ network) & mask == 0);
            Some(address.len() == network.len() && agrees)
        }
        _ => None,
    }
}
