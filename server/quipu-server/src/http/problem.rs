//! Errors as problem details (RFC 9457): the cause, and a hint how to fix it.

use axum::body::Body;
use axum::http::header::{CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::{HeaderValue, Response, StatusCode};
use axum::response::IntoResponse;
use quipu_store::ReplyErrorKind;
use schemars::JsonSchema;
use serde::Serialize;

use super::error::{AccessError, TokenError};
use super::token::Right;
use crate::client::in_memory::{NO_REPLY_OVER_HTTP, TOO_LARGE};
use crate::client::proxy::is_unavailable;
use crate::net::resp::{NO_PASSWORD_CONFIGURED, error_code};
use crate::registry::AdmitError;

/// An error.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub(super) struct Problem {
    /// The meaning of the status.
    title: String,
    /// The status of the response.
    status: u16,
    /// The cause.
    detail: String,
    /// A way to solve the problem.
    #[serde(rename = "cure")]
    hint: String,
    /// The first word of the server's error, such as `WRONGTYPE`.
    #[serde(skip_serializing_if = "Option::is_none")]
    code: Option<String>,
}

pub(super) const TOO_LARGE_FOR_JSON: &str =
    "ERR the reply is too large for JSON: all commands were executed";

/// The error in place of replies that are missing, because the client was disconnected.
pub(super) const CONNECTION_CLOSED: &str = "TIMEOUT the connection was closed";

const PASSWORD_HINT: &str =
    "send the password: `Authorization: Bearer PASSWORD`, or use `curl -u default:PASSWORD`";

/// Returns the status and the hint for an error reply, unless it is a plain mistake in a command.
fn classify(error: &str) -> Option<(u16, &'static str)> {
    // Many errors share the code `ERR`, so the more specific tests come first.
    if error.starts_with(TOO_LARGE) {
        return Some((
            507,
            "read less in one request, or raise client-output-buffer-limit",
        ));
    }
    if error.starts_with(NO_PASSWORD_CONFIGURED) {
        return Some((401, "omit the password"));
    }
    if error.starts_with(NO_REPLY_OVER_HTTP) {
        return Some((
            400,
            "follow keys with GET /v1/events, or use a Redis client",
        ));
    }

    match ReplyErrorKind::of(error) {
        Some(kind) => Some(classify_kind(kind)),
        None => classify_code(error_code(error)),
    }
}

const fn classify_kind(kind: ReplyErrorKind) -> (u16, &'static str) {
    match kind {
        ReplyErrorKind::NotInteger | ReplyErrorKind::NotFloat => (
            409,
            "send a number, and GET the key to see whether it holds one; DELETE it to start over",
        ),
        ReplyErrorKind::Overflow => (409, "the result would be too large: add less"),
        ReplyErrorKind::StateMismatch => (
            409,
            "use the class that `OBJECT ENCODING KEY` names, or another key",
        ),
        ReplyErrorKind::IdConflict => (422, "use a new id for another event"),
        ReplyErrorKind::OlderSites => (503, "install the newer Quipu at all sites"),
        ReplyErrorKind::UnknownCommand => (400, "see the table of commands in the manual"),
    }
}

fn classify_code(code: &str) -> Option<(u16, &'static str)> {
    Some(match code {
        "WRONGTYPE" => (
            409,
            "use the path for the type of this key, or another key; `[\"TYPE\", KEY]` shows the type",
        ),
        "NOAUTH" | "WRONGPASS" => (401, PASSWORD_HINT),
        "BADTOKEN" => (
            401,
            "send a JWT that is signed with HS256 and the server's --token-secret, as `quipu token` makes",
        ),
        "EXPIRED" => (401, "get a new token from the application's server"),
        "RATELIMIT" => (429, "try again in a second, or raise the setting"),
        "TOOLARGE" => (
            413,
            "send or keep less, or raise the setting http-max-key-size; nothing was changed",
        ),
        "BADSTATE" => (
            400,
            "send the bytes as quipu-crdt returned them; nothing was changed",
        ),
        "REMOVED" => (
            410,
            "discard the local copy, or send it without `generation` to create the key again",
        ),
        "NOPERM" => (403, "log in as a user who may do this"),
        "OOM" => (507, "remove something, or raise --maxmemory"),
        "READONLY" => (403, "write at a site that accepts writes"),
        "MISCONF" => (503, "run `quipu doctor` at the server"),
        "LOADING" => (503, "try again soon"),
        "BUSY" => (503, "try again when the script has ended"),
        "UNBLOCKED" => (503, "try again"),
        "TIMEOUT" => (
            504,
            "check whether the command ran, and retry if it did not",
        ),
        "CROSSSLOT" => (409, "use one command for the keys of each home"),
        "MOVED" => (
            421,
            "ask the server that the error names, at its address for HTTP",
        ),
        "CLUSTERDOWN" => (
            503,
            "try again, or start a server that holds this range of keys",
        ),
        "CANCELLED" => (409, "a new sale needs a new Idempotency-Key"),
        "SOLDOUT" => (409, "take fewer; nothing was sold"),
        "UNREACHABLE" => (503, "try again when the sites are linked; nothing was sold"),
        "NOSCRIPT" => (404, "send the script with EVAL"),
        _ => return None,
    })
}

impl Problem {
    pub(super) fn new(
        status: StatusCode,
        detail: impl Into<String>,
        hint: impl Into<String>,
    ) -> Self {
        let title = status.canonical_reason().unwrap_or_default().to_owned();
        Self {
            title,
            status: status.as_u16(),
            detail: detail.into(),
            hint: hint.into(),
            code: None,
        }
    }

    /// Describes an error reply of the server.
    pub(super) fn of_reply(error: &str) -> Self {
        let (status, hint) =
            classify(error).unwrap_or((400, "correct the command; see the Redis documentation"));
        let status = StatusCode::from_u16(status).unwrap_or(StatusCode::BAD_REQUEST);
        Self {
            code: Some(error_code(error).to_owned()),
            ..Self::new(status, error, hint)
        }
    }

    /// Describes the error reply to a command. For a `QUIPU.*` command, the default hint refers to the Quipu manual.
    pub(super) fn of_call(args: &[&[u8]], error: &str) -> Self {
        let is_quipu_command = args
            .first()
            .is_some_and(|name| name.to_ascii_lowercase().starts_with(b"quipu."));

        let mut problem = Self::of_reply(error);
        if is_quipu_command && classify(error).is_none() {
            problem.hint = "correct the request; see the Quipu manual".into();
        }
        problem
    }

    /// Returns true if an integer cannot be added, because the value has decimals or is not a number.
    pub(super) fn is_not_integer(&self) -> bool {
        ReplyErrorKind::of(&self.detail) == Some(ReplyErrorKind::NotInteger)
    }

    /// Returns true if the key's server cannot answer now.
    pub(super) fn is_temporary(&self) -> bool {
        is_unavailable(self.detail.as_bytes())
    }

    /// Describes a missing key, field or member.
    pub(super) fn missing(what: &str) -> Self {
        Self::new(
            StatusCode::NOT_FOUND,
            format!("there is no such {what}"),
            "create it with PUT or POST",
        )
    }

    /// Describes the error reply to a client beyond `maxclients`.
    pub(super) fn too_many_clients(error: AdmitError) -> Self {
        Self::new(
            StatusCode::SERVICE_UNAVAILABLE,
            error.to_string(),
            "try again soon, or raise --maxclients",
        )
    }

    /// Describes a request whose client was disconnected before it had replied.
    pub(super) fn connection_closed() -> Self {
        Self::of_reply(CONNECTION_CLOSED)
    }

    /// Describes a request that lacks the password.
    pub(super) fn no_password() -> Self {
        Self::new(
            StatusCode::UNAUTHORIZED,
            "this server requires a password",
            PASSWORD_HINT,
        )
    }
}

impl From<TokenError> for Problem {
    fn from(error: TokenError) -> Self {
        Self::of_reply(&error.to_string())
    }
}

impl From<AccessError> for Problem {
    fn from(error: AccessError) -> Self {
        let problem = Self::of_reply(&error.to_string());

        // The usual hint for `NOPERM` is about ACL users.
        let hint = match error {
            AccessError::ReadOnlyToken
            | AccessError::KeyDenied {
                right: Right::Write,
                ..
            } => "sign a token whose `write` matches the key",
            AccessError::PathDenied
            | AccessError::CommandDenied
            | AccessError::KeyDenied { .. } => {
                "sign a token whose `read` or `write` matches the key, or use the password"
            }
            _ => return problem,
        };
        Self {
            hint: hint.to_owned(),
            ..problem
        }
    }
}

/// The extension of a response that has the code of its problem, for the metrics.
#[derive(Clone)]
pub(super) struct ErrorCode(pub(super) String);

impl IntoResponse for Problem {
    fn into_response(self) -> Response<Body> {
        let status = StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        // A problem has only texts and a number.
        let mut response = Response::new(serde_json::to_vec(&self).unwrap_or_default().into());
        *response.status_mut() = status;

        let headers = response.headers_mut();
        headers.insert(
            CONTENT_TYPE,
            HeaderValue::from_static("application/problem+json"),
        );
        if status == StatusCode::UNAUTHORIZED {
            // A browser answers `Basic` with a dialog, which is of no use to a page with a token.
            let is_for_token = matches!(self.code.as_deref(), Some("BADTOKEN" | "EXPIRED"));
            let challenge = if is_for_token {
                "Bearer error=\"invalid_token\""
            } else {
                "Basic realm=\"quipu\", Bearer"
            };
            headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static(challenge));
        }
        if matches!(
            status,
            StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS
        ) {
            headers.insert(RETRY_AFTER, HeaderValue::from_static("1"));
        }

        if let Some(code) = self.code {
            response.extensions_mut().insert(ErrorCode(code));
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use super::Problem;

    #[test]
    fn errors_have_the_status_of_their_cause() {
        for (error, status) in [
            (
                "WRONGTYPE Operation against a key holding the wrong kind of value",
                409,
            ),
            ("ERR value is not an integer or out of range", 409),
            ("ERR wrong number of arguments for 'get' command", 400),
            (
                "LOADING paris decides about this key and cannot be reached: try again",
                503,
            ),
        ] {
            let problem = Problem::of_reply(error);
            assert_eq!((problem.status, problem.detail.as_str()), (status, error));
            assert!(!problem.hint.is_empty() && !problem.title.is_empty());
        }

        let error = "ERR the number of units must be a positive integer";
        assert!(
            Problem::of_call(&[b"QUIPU.STOCK", b"ADD"], error)
                .hint
                .contains("Quipu manual")
        );
        assert!(
            Problem::of_call(&[b"GET"], error)
                .hint
                .contains("Redis documentation")
        );
    }
}
