//! Tokens with which an application's server lets a page use some keys: JWTs (RFC 7519), signed with HS256.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hmac::{Hmac, KeyInit, Mac};
use quipu_store::glob_matches;
use serde_json::{Value, json};
use sha2::Sha256;

use super::error::{AccessError, TokenError};

/// The only value of the claim `aud` that is accepted.
const AUDIENCE: &str = "quipu";

/// The seconds by which the signer's clock may be ahead. Many JWT libraries set `nbf` to their own time.
const NOT_BEFORE_LEEWAY: u64 = 60;

/// The claims of a token.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Claims {
    /// `sub`: the application's name for the user.
    pub user: Option<String>,
    /// `exp`: the time from which the token is invalid, in seconds since 1970.
    pub expires: u64,
    /// `read`: the glob patterns of the keys that may be read.
    pub read: Vec<String>,
    /// `write`: the glob patterns of the keys that may be read and changed.
    pub write: Vec<String>,
}

impl Claims {
    /// Returns a token with these claims.
    pub fn sign(&self, secret: &str) -> String {
        let mut claims = json!({ "exp": self.expires, "read": self.read, "write": self.write });
        if let Some(user) = &self.user {
            claims["sub"] = user.as_str().into();
        }
        sign(&json!({ "alg": "HS256", "typ": "JWT" }), &claims, secret)
    }
}

/// The right that a request needs for a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Right {
    Read,
    Write,
}

impl fmt::Display for Right {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Read => "read",
            Self::Write => "write",
        })
    }
}

/// A token whose signature and times were checked.
#[derive(Debug)]
pub(super) struct Grant {
    claims: Claims,
    /// The name under which the client's requests are counted: its user, or else its token's signature.
    client: String,
}

impl Grant {
    /// Checks a token at a time in seconds since 1970. Any of the secrets may have signed it.
    pub(super) fn verify(token: &str, secrets: &[String], now: u64) -> Result<Self, TokenError> {
        let (signed, signature) = token.rsplit_once('.').ok_or(TokenError::Malformed)?;
        let (header, claims) = signed.split_once('.').ok_or(TokenError::Malformed)?;
        let header = decode(header)?;
        if header["alg"] != "HS256" || !header["crit"].is_null() {
            return Err(TokenError::UnsupportedHeader);
        }

        let tag = URL_SAFE_NO_PAD
            .decode(signature)
            .map_err(|_| TokenError::Malformed)?;
        if secrets.is_empty() {
            return Err(TokenError::NoSecret);
        }
        if !secrets
            .iter()
            .any(|secret| mac(signed, secret).verify_slice(&tag).is_ok())
        {
            return Err(TokenError::WrongSignature);
        }

        let claims = read_claims(&decode(claims)?, now)?;
        let client = claims.user.clone().unwrap_or_else(|| signature.to_owned());
        Ok(Self { claims, client })
    }

    /// Fails unless the token has a right for a key.
    pub(super) fn require(&self, right: Right, key: &[u8]) -> Result<(), AccessError> {
        let matches = |patterns: &[String]| {
            patterns
                .iter()
                .any(|pattern| glob_matches(pattern.as_bytes(), key))
        };
        if matches(&self.claims.write) || (right == Right::Read && matches(&self.claims.read)) {
            return Ok(());
        }
        Err(AccessError::KeyDenied {
            right,
            key: String::from_utf8_lossy(key).into_owned(),
        })
    }

    pub(super) fn client(&self) -> &str {
        &self.client
    }

    pub(super) const fn claims(&self) -> &Claims {
        &self.claims
    }
}

/// Returns true if a credential has the syntax of a JWT, and so is not a password.
pub(super) fn is_token(credential: &str) -> bool {
    let mut parts = credential.split('.');
    let header = parts.next().unwrap_or_default();
    parts.count() == 2 && decode(header).is_ok_and(|header| header.is_object())
}

/// Parses the claims of a token, and checks its times and its audience.
fn read_claims(claims: &Value, now: u64) -> Result<Claims, TokenError> {
    let invalid = |name, expected| TokenError::InvalidClaim { name, expected };

    // A time of 10^11 or more is in milliseconds by mistake, and would make a token that never expires.
    let time = |name: &'static str| {
        let seconds = claims[name]
            .as_f64()
            .filter(|seconds| (0.0..1e11).contains(seconds));
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "the range was checked"
        )]
        seconds
            .map(|seconds| seconds as u64)
            .ok_or_else(|| invalid(name, "a time in seconds since 1970"))
    };

    let patterns = |name: &'static str| {
        let texts = match &claims[name] {
            Value::Null => Some(Vec::new()),
            Value::Array(items) => items
                .iter()
                .map(|item| item.as_str().map(str::to_owned))
                .collect(),
            _ => None,
        };
        texts.ok_or_else(|| invalid(name, "a list of key patterns"))
    };

    let expires = time("exp")?;
    if expires <= now {
        return Err(TokenError::Expired {
            seconds: now - expires,
        });
    }
    if !claims["nbf"].is_null() && time("nbf")? > now + NOT_BEFORE_LEEWAY {
        return Err(TokenError::NotYetValid);
    }

    let audiences = claims["aud"]
        .as_array()
        .map_or(std::slice::from_ref(&claims["aud"]), Vec::as_slice);
    if !claims["aud"].is_null() && audiences.iter().all(|audience| audience != AUDIENCE) {
        return Err(invalid("aud", "`quipu`, or be absent"));
    }

    let user = match &claims["sub"] {
        Value::Null => None,
        user => Some(
            user.as_str()
                .ok_or_else(|| invalid("sub", "a string"))?
                .to_owned(),
        ),
    };

    Ok(Claims {
        user,
        expires,
        read: patterns("read")?,
        write: patterns("write")?,
    })
}

fn decode(part: &str) -> Result<Value, TokenError> {
    let bytes = URL_SAFE_NO_PAD
        .decode(part)
        .map_err(|_| TokenError::Malformed)?;
    serde_json::from_slice(&bytes).map_err(|_| TokenError::Malformed)
}

fn sign(header: &Value, claims: &Value, secret: &str) -> String {
    let signed = [header, claims]
        .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()))
        .join(".");
    format!(
        "{signed}.{}",
        URL_SAFE_NO_PAD.encode(mac(&signed, secret).finalize().into_bytes())
    )
}

fn mac(signed: &str, secret: &str) -> Hmac<Sha256> {
    let mac =
        Hmac::<Sha256>::new_from_slice(secret.as_bytes()).expect("HMAC takes keys of any length");
    mac.chain_update(signed)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECRET: &str = "0123456789abcdef0123456789abcdef";

    fn verify(token: &str) -> Result<Grant, TokenError> {
        Grant::verify(
            token,
            &["the previous secret".to_owned(), SECRET.to_owned()],
            1000,
        )
    }

    fn token(claims: &Value) -> String {
        sign(&json!({ "alg": "HS256" }), claims, SECRET)
    }

    #[test]
    fn a_token_has_rights_for_its_patterns() {
        let claims = Claims {
            user: Some("ada".into()),
            expires: 1001,
            read: vec!["likes:*".into()],
            write: vec!["cart:ada".into()],
        };
        let grant = verify(&claims.sign(SECRET)).unwrap();
        assert_eq!(grant.claims, claims);

        let rights = |key: &str| {
            [Right::Read, Right::Write].map(|it| grant.require(it, key.as_bytes()).is_ok())
        };
        assert_eq!(
            ["likes:1", "cart:ada", "cart:adam"].map(rights),
            [[true, false], [true, true], [false; 2]]
        );
    }

    #[test]
    fn wrong_claims_are_named() {
        for (claims, error) in [
            (json!({}), "`exp`"),
            (json!([]), "`exp`"),
            (json!({ "exp": 1000 }), "EXPIRED"),
            (json!({ "exp": 1_800_000_000_000_u64 }), "in seconds"),
            (json!({ "exp": 2000, "nbf": 1061 }), "not valid yet"),
            (json!({ "exp": 2000, "aud": "billing" }), "`aud`"),
            (json!({ "exp": 2000, "read": "a" }), "`read`"),
            (json!({ "exp": 2000, "write": [1] }), "`write`"),
            (json!({ "exp": 2000, "sub": 1 }), "`sub`"),
        ] {
            assert!(
                verify(&token(&claims))
                    .unwrap_err()
                    .to_string()
                    .contains(error),
                "{claims}"
            );
        }
        assert!(
            verify(&token(
                &json!({ "exp": 2000.5, "nbf": 1060, "aud": ["a", "quipu"] })
            ))
            .is_ok()
        );
    }

    #[test]
    fn only_the_signed_bytes_are_accepted() {
        let claims = json!({ "exp": 2000, "write": ["*"] });
        assert!(verify(&sign(&json!({ "alg": "none" }), &claims, SECRET)).is_err());
        assert!(verify(&sign(&json!({ "alg": "HS256" }), &claims, "another secret")).is_err());

        let valid = token(&claims);
        assert!(is_token(&valid) && !is_token("example.pass.word") && verify(&valid).is_ok());

        let mut rng = fastrand::Rng::with_seed(1);
        for at in 0..valid.len() {
            assert!(verify(&valid[..at]).is_err(), "{at}");
            let mut changed = valid.clone();
            changed.replace_range(at..=at, &rng.char(' '..='~').to_string());
            assert!(changed == valid || verify(&changed).is_err(), "{changed}");
        }
    }
}
