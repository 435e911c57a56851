//! The directories of the NATS servers that store a shared log.

use std::collections::BTreeMap;

use quipu_server::join_address;

use super::certificates::Identity;
use super::credentials::{password, random_hex};
use super::directory::Directory;
use super::member::Member;
use super::site::{Site, absolute};
use super::{Assignment, InitError, InitRequest};

const TEMPLATE: &str = include_str!("templates/nats.conf");
const PORT: u16 = 4222;

/// The distance from the port for clients to that for other NATS servers.
const ROUTE_DISTANCE: u16 = 2000;

/// Creates a directory for each requested server. Returns the setting with which the sites use them.
pub(super) fn create(
    files: &mut Directory,
    request: &InitRequest<'_>,
    sites: &[Site],
) -> Result<Option<Assignment>, InitError> {
    let nodes: Vec<_> = request
        .nats
        .iter()
        .map(|spec| spec.with_default_port(PORT))
        .collect();
    if nodes.is_empty() {
        return Ok(None);
    }
    if !sites.is_empty() {
        // The first command can be repeated, also with a further site.
        let existing = files.subdirectories_with("nats.conf")?;
        if !nodes.iter().all(|node| existing.contains(&node.name)) {
            return Err(InitError::NatsForExistingCluster);
        }
        let is_used = |address: &String| sites.iter().any(|site| site.uses_nats_at(address));
        return match nodes.iter().map(Member::address).find(|it| !is_used(it)) {
            Some(address) => Err(InitError::OtherNatsAddress(address)),
            None => Ok(None),
        };
    }

    let mut taken = BTreeMap::new();
    for node in &nodes {
        if let Some(other) = taken.insert(node.address(), &node.name) {
            return Err(InitError::PortTaken(
                other.clone(),
                node.name.clone(),
                node.address(),
            ));
        }
    }

    // NATS would read a value that begins with a digit as a number.
    let text = files.create("nats.password", || Ok(format!("p{}", random_hex()?)))?;
    let password = password(files, "nats.password", &text)?.trim_end();
    let authority = files.read("ca.crt")?.unwrap_or_default();
    for node in &nodes {
        let identity = Identity::new(&node.name, "nats");
        if !identity.exists(files)? {
            identity.issue(files, node.certificate_names(), request.days)?;
        }
        files.create(&format!("{}/ca.crt", node.name), || Ok(authority.clone()))?;
        let text = config(files, node, &nodes, password)?;
        files.create(&format!("{}/nats.conf", node.name), || Ok(text))?;
    }

    let addresses: Vec<_> = nodes.iter().map(Member::address).collect();
    Ok(Some(Assignment {
        name: "log",
        value: format!("tls://quipu:{password}@{}", addresses.join(",tls://")),
    }))
}

/// Reports a changed `nats.password`. NATS cannot accept two passwords of a user, so it is not applied.
pub(super) fn note_unused_password(files: &mut Directory) -> Result<(), InitError> {
    let Ok(Some(password)) = files.read("nats.password") else {
        return Ok(());
    };
    for server in files.subdirectories_with("nats.conf")? {
        let name = format!("{server}/nats.conf");
        let quoted = format!("\"{}\"", password.trim_end());
        if files.read(&name)?.is_some_and(|it| !it.contains(&quoted)) {
            files.note(format!(
                "`nats.password` is not in use in `{name}`: change it there, and with --set shared-log=URL"
            ));
        }
    }
    Ok(())
}

/// Returns the settings of one server. Those of one machine run from their directories, as sites do.
fn config(
    files: &Directory,
    node: &Member,
    nodes: &[Member],
    password: &str,
) -> Result<String, InitError> {
    let shares_host = nodes.iter().filter(|other| other.host == node.host).count() > 1;
    let (etc, data) = if node.is_loopback() || shares_host {
        let directory = absolute(files, &node.name)?
            .replace('\\', "\\\\")
            .replace('"', "\\\"");
        (directory.clone(), directory + "/data")
    } else {
        ("/etc/nats".to_owned(), "/var/lib/nats".to_owned())
    };

    let body = TEMPLATE
        .split_once(&format!("\nport: {PORT}\n"))
        .unwrap_or_default()
        .1;
    let body = body
        .replace("\"nats.", &format!("\"{etc}/nats."))
        .replace("\"nats-data\"", &format!("\"{data}\""))
        .replace("$NATS_PASSWORD", &format!("\"{password}\""));
    let (name, listen) = (&node.name, join_address(node.bind(), node.port));
    let single = format!(
        "# NATS for Quipu's shared log.\nserver_name: \"{name}\"\nlisten: \"{listen}\"\n{body}"
    );
    if nodes.len() == 1 {
        return Ok(single);
    }

    let route_port = |node: &Member| {
        let port = node.port.checked_add(ROUTE_DISTANCE);
        port.ok_or_else(|| InitError::Port(format!("{} + {ROUTE_DISTANCE}", node.port)))
    };
    let mut routes = Vec::new();
    for other in nodes {
        let address = join_address(&other.host, route_port(other)?);
        routes.push(format!("    \"nats://quipu:{password}@{address}\"\n"));
    }
    let (listen, routes) = (
        join_address(node.bind(), route_port(node)?),
        routes.concat(),
    );
    // Without these, NATS tells clients and other servers its IP address, which its certificate lacks.
    let (address, route) = (node.address(), join_address(&node.host, route_port(node)?));
    Ok(format!(
        r#"{single}
client_advertise: "{address}"

cluster {{
  name: quipu
  listen: "{listen}"
  advertise: "{route}"
  authorization {{ user: quipu, password: "{password}" }}
  tls {{
    cert_file: "{etc}/nats.crt"
    key_file: "{etc}/nats.key"
    ca_file: "{etc}/ca.crt"
  }}
  routes: [
{routes}  ]
}}
"#
    ))
}
