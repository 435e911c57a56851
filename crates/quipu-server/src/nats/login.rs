//! Authentication at NATS: passwords, tokens, nkeys, JWTs and client certificates.

use async_nats::{Client, ConnectErrorKind, ConnectOptions, ServerAddr};

use super::engine::decode;
use super::error::{NatsError, failed};
use crate::config::network::{SharedLog, Tls};
use crate::net::pem::explain_certificate_error;
use crate::net::tls::nats_config;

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
        let text = std::fs::read_to_string(path)
            .map_err(unusable)?
            .replace('\u{feff}', "");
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

/// Connects to one of the servers.
///
/// NATS normally greets before TLS begins. With `handshake_first`, or behind a proxy that terminates TLS, it
/// stays silent instead. If all addresses require TLS, a second attempt therefore begins with TLS.
pub(super) async fn log_in(
    mut options: ConnectOptions,
    servers: Vec<ServerAddr>,
) -> Result<Client, NatsError> {
    let mut can_retry = servers.iter().all(ServerAddr::tls_required);
    loop {
        let error = match options.clone().connect(&servers).await {
            Ok(client) => return Ok(client),
            Err(error) => error,
        };

        // `async-nats` has no error kinds for a missing greeting or for TLS alerts.
        let text = error.to_string();
        let was_silent =
            error.kind() == ConnectErrorKind::TimedOut || text.contains("expected INFO");
        if was_silent && std::mem::take(&mut can_retry) {
            options = options.tls_first();
            continue;
        }

        // The alert for a missing certificate depends on the release of NATS.
        let is_rejected = text.contains("CertificateRequired") || text.contains("BadCertificate");
        return Err(match explain_certificate_error(&error) {
            _ if is_rejected => NatsError::new(
                "NATS requires a client certificate that it trusts: set --tls-client-cert-file and --tls-client-key-file",
            ),
            Some(cause) => {
                NatsError::new(format!("no TLS with NATS: {cause}; see --tls-ca-cert-file"))
            }
            None => failed("no connection to NATS")(error),
        });
    }
}
