//! The checks before a request is served: pages of other origins, and the password or the access token (a JWT).
//!
//! Any page in a browser can send requests to this server. The browser names the page's origin, except in a
//! same-origin GET request. A page can also make its own host name resolve to this server (DNS rebinding). Without a
//! password, the header `Host` must therefore be an IP address, `localhost` or the host of an allowed origin.

use std::net::IpAddr;
use std::sync::Arc;

use axum::extract::Request;
use axum::http::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS,
    ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE,
    ACCESS_CONTROL_REQUEST_METHOD, AUTHORIZATION, CACHE_CONTROL, HOST, ORIGIN, VARY,
    X_CONTENT_TYPE_OPTIONS,
};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quipu_site::split_address;

use super::caller::CallerHandle;
use super::error::{AccessError, TokenError};
use super::permits::{admit_request, max_key_size};
use super::problem::Problem;
use super::token::{Grant, is_token};
use crate::acl::DEFAULT;
use crate::clock;
use crate::net::resp::encode;

/// The paths that everybody may use. They reveal nothing about the data.
const PUBLIC_PATHS: [&str; 3] = ["/health", "/openapi.json", "/ready"];

/// The headers of every response.
const COMMON_HEADERS: [(HeaderName, &str); 3] = [
    (CACHE_CONTROL, "no-store"),
    (VARY, "Origin"),
    (X_CONTENT_TYPE_OPTIONS, "nosniff"),
];

/// The headers of a response to a page of another origin that may use the server.
const CORS_HEADERS: [(HeaderName, &str); 5] = [
    (ACCESS_CONTROL_ALLOW_CREDENTIALS, "true"),
    (
        ACCESS_CONTROL_ALLOW_HEADERS,
        "Authorization, Content-Type, Idempotency-Key, Last-Event-ID",
    ),
    (
        ACCESS_CONTROL_ALLOW_METHODS,
        "DELETE, GET, PATCH, POST, PUT",
    ),
    (ACCESS_CONTROL_EXPOSE_HEADERS, "Retry-After"),
    (ACCESS_CONTROL_MAX_AGE, "600"),
];

/// The access rules of one listening address.
#[derive(Clone, Debug, Default)]
pub(super) struct Rules {
    /// The origins whose pages may use the server.
    pub(super) origins: Vec<String>,
    /// True for the address that serves only metrics and probes.
    pub(super) is_for_metrics: bool,
    /// True if nobody needs a password, which only that address allows.
    pub(super) is_public: bool,
    /// True if only programs on this machine can reach the address.
    pub(super) is_local: bool,
    pub(super) token_secrets: Vec<String>,
}

/// The result of admitting a request: its token, and the limit on its body.
#[derive(Default)]
pub(super) struct Clearance {
    /// The request's token, if it has one.
    pub(super) grant: Option<Arc<Grant>>,
    /// The maximum size of the body with that token, in bytes.
    pub(super) max_body: Option<usize>,
}

/// A request extension that exempts a request from the client's rate limit, because an earlier one was charged for it.
#[derive(Clone, Copy)]
pub(super) struct Prepaid;

/// The ratio of a token's largest body to its largest key. A state is sent in base64, with deleted text.
const BODY_PER_KEY_SIZE: usize = 4;

/// The lower bound of the body limit with a token, in bytes. It applies if `http-max-key-size` is small.
const MIN_BODY_LIMIT: usize = 64 << 10;

impl Rules {
    /// Checks the origin and the credentials of a request, and logs the connection's client in. Public paths get only
    /// the check of the origin.
    ///
    /// With token secrets, a path under `/v1/` needs a token or a password. A request without either must have a safe
    /// `Host`, except at an address for metrics that is not local.
    pub(super) async fn admit(
        &self,
        request: &Request,
        caller: &CallerHandle,
    ) -> Result<Clearance, Problem> {
        self.check_origin(request)?;

        if PUBLIC_PATHS.contains(&request.uri().path()) {
            return Ok(Clearance::default());
        }
        if let Some(token) = self.token_in(request) {
            return self.admit_token(token, request, caller).await;
        }

        // True if the request is served without a password. A metrics address that is not local accepts any host name.
        let is_open = if self.is_public {
            self.is_local
        } else {
            let command = request
                .headers()
                .get(AUTHORIZATION)
                .map(|header| auth_command(header.as_bytes()))
                .transpose()?;
            let login = caller
                .submit(async |caller| caller.log_in(command.unwrap_or_default()).await)
                .await;
            login.await.map_err(|_| Problem::no_password())??
        };
        if is_open && !self.token_secrets.is_empty() && request.uri().path().starts_with("/v1/") {
            // Tokens would restrict nobody if a page could simply omit its token.
            return Err(TokenError::Missing.into());
        }

        // Without a password, only the host name protects against DNS rebinding.
        let host = host_of(request);
        let is_allowed_origin = || {
            self.origins
                .iter()
                .any(|origin| origin.ends_with(&format!("://{host}")))
        };
        if !is_open || is_safe_host(host) || is_allowed_origin() {
            return Ok(Clearance::default());
        }
        Err(Problem::new(
            StatusCode::FORBIDDEN,
            format!("`{host}` could be the name of a malicious page"),
            "use `localhost` or the server's address in the URL, or set a password with --requirepass",
        ))
    }

    /// Refuses a page of another origin, unless that is allowed.
    pub(super) fn check_origin(&self, request: &Request) -> Result<(), Problem> {
        let Some(origin) = text(request.headers(), &ORIGIN) else {
            return Ok(());
        };

        let is_own = origin
            .split_once("://")
            .is_some_and(|(_, name)| name.eq_ignore_ascii_case(host_of(request)));
        if is_own || self.allows(origin) {
            return Ok(());
        }
        Err(Problem::new(
            StatusCode::FORBIDDEN,
            format!("pages of `{origin}` may not use this server"),
            "allow the origin with --http-origin",
        ))
    }

    /// Returns the token in the header `Authorization` or in the query, since `EventSource` sends no headers. Without
    /// token secrets, the header is ignored. The address for metrics ignores both.
    fn token_in<'a>(&self, request: &'a Request) -> Option<&'a str> {
        let header =
            text(request.headers(), &AUTHORIZATION).and_then(|header| header.split_once(' '));
        let bearer = header.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
        let mut query = request.uri().query().unwrap_or_default().split('&');
        let in_query = query.find_map(|pair| pair.strip_prefix("token="));

        match (self.is_for_metrics, self.token_secrets.is_empty()) {
            (true, _) => None,
            // A password can look like a token.
            (false, true) => in_query.filter(|token| is_token(token)),
            (false, false) => bearer
                .map(|(_, token)| token.trim())
                .filter(|token| is_token(token))
                .or(in_query),
        }
    }

    /// Checks a token and its client's rate, and logs in as the default user. Refuses `/v1/commands` and paths outside
    /// `/v1/`. Endpoints check the other rights.
    async fn admit_token(
        &self,
        token: &str,
        request: &Request,
        caller: &CallerHandle,
    ) -> Result<Clearance, Problem> {
        let grant = Arc::new(Grant::verify(
            token,
            &self.token_secrets,
            clock::wall() / 1000,
        )?);
        let path = request.uri().path();
        if !path.starts_with("/v1/") || path == "/v1/commands" {
            return Err(AccessError::PathDenied.into());
        }

        let is_prepaid = request.extensions().get::<Prepaid>().is_some();
        let clearance = caller.run_job(async move |caller| {
            let server = &mut *caller.server.borrow_mut();
            if !is_prepaid {
                admit_request(server, &grant)?;
            }
            caller.session.reset(server);
            caller.session.out().is_resp3 = true;
            caller.session.log_in(DEFAULT.to_owned());

            let max_body = max_key_size(server)
                .saturating_mul(BODY_PER_KEY_SIZE)
                .max(MIN_BODY_LIMIT);
            Ok(Clearance {
                grant: Some(grant),
                max_body: Some(max_body),
            })
        });
        clearance.await
    }

    fn allows(&self, origin: &str) -> bool {
        self.origins
            .iter()
            .any(|allowed| allowed.eq_ignore_ascii_case(origin))
    }

    /// Returns true for a CORS preflight, with which a browser asks whether a page may send a request.
    pub(super) fn is_preflight(request: &Request) -> bool {
        request.method() == Method::OPTIONS
            && request
                .headers()
                .contains_key(ACCESS_CONTROL_REQUEST_METHOD)
    }

    /// Adds the headers that all responses have, and those of CORS if the origin is allowed.
    pub(super) fn add_headers(&self, origin: Option<HeaderValue>, headers: &mut HeaderMap) {
        let mut add = |(name, value): &(HeaderName, &'static str)| {
            headers.insert(name, HeaderValue::from_static(value));
        };
        COMMON_HEADERS.iter().for_each(&mut add);

        if let Some(origin) = origin
            && origin.to_str().is_ok_and(|origin| self.allows(origin))
        {
            CORS_HEADERS.iter().for_each(&mut add);
            headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        }
    }
}

fn host_of(request: &Request) -> &str {
    let authority = || request.uri().authority().map(Authority::as_str);
    text(request.headers(), &HOST)
        .or_else(authority)
        .unwrap_or_default()
}

fn text<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Option<&'a str> {
    headers
        .get(name)
        .map(|value| value.to_str().unwrap_or_default())
}

/// Returns true for a host that does not depend on DNS: an address, or `localhost`.
fn is_safe_host(host: &str) -> bool {
    let name = split_address(host).0.to_ascii_lowercase();
    name == "localhost" || name.ends_with(".localhost") || name.parse::<IpAddr>().is_ok()
}

/// Returns the login command for a header: `Bearer PASSWORD`, or `Basic` with a user and a password.
fn auth_command(header: &[u8]) -> Result<Vec<u8>, Problem> {
    let invalid = || {
        let detail =
            "the header `Authorization` is neither `Bearer PASSWORD` nor Basic authentication";
        Problem::new(
            StatusCode::UNAUTHORIZED,
            detail,
            "use `Authorization: Bearer PASSWORD`",
        )
    };

    let space = header
        .iter()
        .position(|byte| *byte == b' ')
        .ok_or_else(invalid)?;
    let (scheme, value) = header.split_at(space);
    let value = value.trim_ascii();

    if scheme.eq_ignore_ascii_case(b"bearer") {
        return Ok(encode(&[&b"AUTH"[..], b"default", value]));
    }
    if !scheme.eq_ignore_ascii_case(b"basic") {
        return Err(invalid());
    }

    let pair = STANDARD.decode(value).map_err(|_| invalid())?;
    let colon = pair
        .iter()
        .position(|byte| *byte == b':')
        .ok_or_else(invalid)?;
    let user = if colon == 0 {
        b"default"
    } else {
        &pair[..colon]
    };
    Ok(encode(&[&b"AUTH"[..], user, &pair[colon + 1..]]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_that_no_page_controls_are_safe() {
        for host in [
            "localhost",
            "LOCALHOST:8080",
            "app.localhost",
            "127.0.0.1:80",
            "[::1]:80",
            "[::1]",
            "10.0.0.7",
        ] {
            assert!(is_safe_host(host), "{host}");
        }
        for host in [
            "",
            "evil.example",
            "localhost.evil.example:80",
            "127.0.0.1.evil.example",
            "notlocalhost",
        ] {
            assert!(!is_safe_host(host), "{host}");
        }
    }

    #[test]
    fn bearer_and_basic_passwords_are_read() {
        let auth = encode(&["AUTH", "default", "sesame"]);
        for header in [
            "Bearer sesame",
            "bearer  sesame",
            "Basic ZGVmYXVsdDpzZXNhbWU=",
            "basic OnNlc2FtZQ==",
        ] {
            assert_eq!(auth_command(header.as_bytes()).unwrap(), auth, "{header}");
        }
        for header in ["sesame", "Digest x", "Basic !", "Basic c2VzYW1l"] {
            assert!(auth_command(header.as_bytes()).is_err(), "{header}");
        }
    }
}
