//! Authentication at NATS: passwords, tokens, nkeys, JWTs and client certificates.

use std::time::Duration;

use async_nats::{Client, ConnectError, ConnectErrorKind, ConnectOptions, ServerAddr};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::time::sleep;

use super::engine::decode;
use super::error::{NatsError, failed};
use crate::config::network::{SharedLog, Tls};
use crate::net::pem::explain_certificate_error;
use crate::net::tls::nats_config;

/// The head start of a login over that at the next address.
const STAGGER: Duration = Duration::from_millis(100);

/// A client, with the address and the options that have worked.
pub(super) struct Login {
    pub(super) client: Client,
    pub(super) server: ServerAddr,
    pub(super) options: ConnectOptions,
}

/// Adds the configured credentials. The files are read for each connection, so they can be renewed. The first URL with
/// a user or token provides it for all servers.
pub(super) fn add_credentials(
    mut options: ConnectOptions,
    settings: &SharedLog,
    tls: &Tls,
    servers: &[ServerAddr],
) -> Result<ConnectOptions, NatsError> {
    if let Some(path) = &settings.credentials {
        let unusable = |error| NatsError::new(format!("cannot use `{}`: {error}", path.display()));
        let text = quipu_text_file::read(path).map_err(unusable)?;
        let seed = text
            .lines()
            .map(str::trim)
            .find(|line| line.starts_with("SU"));

        // A file with a JWT has a seed, too.
        options = match seed {
            Some(seed) if !text.contains("NATS USER JWT") => options.nkey(seed.to_owned()),
            _ => options.credentials(&text).map_err(unusable)?,
        };
    }

    options = match servers
        .iter()
        .find_map(|server| Some((server.username()?, server.password())))
    {
        Some((user, Some(password))) => options.user_and_password(decode(user), decode(password)),
        Some((token, None)) => options.token(decode(token)),
        None => options,
    };

    if !tls.authorities().is_empty() || tls.client_identity().is_some() {
        let config = nats_config(tls).map_err(|error| NatsError::new(error.to_string()))?;
        options = options.tls_client_config(config);
    }
    Ok(options)
}

/// Connects to the first server that accepts the login, except the one with the id `excluded`. The attempts overlap, so
/// a frozen server delays nothing.
///
/// NATS normally greets before TLS begins. With `handshake_first`, or behind a proxy that terminates TLS, it
/// stays silent instead. Each address that requires TLS therefore gets a later attempt that begins with TLS.
pub(super) async fn log_in(
    options: ConnectOptions,
    servers: Vec<ServerAddr>,
    excluded: Option<String>,
) -> Result<Login, NatsError> {
    let with_tls = servers.iter().filter(|server| server.tls_required());
    let plans = servers
        .iter()
        .map(|server| (server, false))
        .chain(with_tls.map(|server| (server, true)));

    let mut attempts = FuturesUnordered::new();
    for (index, (server, is_tls_first)) in (0..).zip(plans) {
        let server = server.clone();
        let options = if is_tls_first {
            options.clone().tls_first()
        } else if server.tls_required() {
            options.clone()
        } else {
            // The site's certificates alone do not ask for TLS: they may be meant for its clients.
            options.clone().tls_optional()
        };
        attempts.push(async move {
            sleep(STAGGER * index).await;
            match options.clone().connect(&server).await {
                Ok(client) => Ok(Login {
                    client,
                    server,
                    options,
                }),
                Err(error) => Err((relevance(&error, is_tls_first), error)),
            }
        });
    }

    let mut errors = Vec::new();
    while let Some(result) = attempts.next().await {
        match result {
            Ok(login) if excluded != Some(login.client.server_info().server_id) => {
                return Ok(login);
            }
            Ok(_) => {}
            Err(error) => errors.push(error),
        }
    }

    let error = errors.iter().max_by_key(|(relevance, _)| relevance);
    Err(error.map_or_else(
        || NatsError::new("NATS has no other server"),
        |(_, error)| explain(error),
    ))
}

/// Ranks the error of an attempt. A rejection says more than a server that is down, or than the wrong kind of handshake.
fn relevance(error: &ConnectError, is_tls_first: bool) -> (bool, bool) {
    let is_rejection = matches!(
        error.kind(),
        ConnectErrorKind::Authentication | ConnectErrorKind::AuthorizationViolation
    ) || lacks_certificate(error)
        || explain_certificate_error(error).is_some();
    (is_rejection, !is_tls_first)
}

fn lacks_certificate(error: &ConnectError) -> bool {
    // `async-nats` has no error kinds for TLS alerts, and the alert depends on the release of NATS.
    let text = error.to_string();
    text.contains("CertificateRequired") || text.contains("BadCertificate")
}

fn explain(error: &ConnectError) -> NatsError {
    match explain_certificate_error(error) {
        _ if lacks_certificate(error) => NatsError::new(
            "NATS requires a client certificate that it trusts: set --tls-client-cert-file and --tls-client-key-file",
        ),
        Some(cause) => NatsError::new(format!("no TLS with NATS: {cause}; see --tls-ca-cert-file")),
        None => failed("no connection to NATS")(error),
    }
}
