//! The errors that end a NATS connection.

use std::fmt;

/// An error, for the operator.
#[derive(Debug)]
pub(crate) struct NatsError {
    text: String,
    pub(crate) kind: FailureKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FailureKind {
    /// Reconnecting will succeed, or give a more specific error.
    Transient,
    /// Another process has appended to the shared log under this site's name.
    DuplicateSite,
    /// NATS has refused to store something, and will probably do so again.
    Refused,
    /// The NATS user may not publish to the subject of a request.
    Denied,
    /// The stream of a request does not exist.
    NoStream,
    /// Nobody listens to the subject of a request, so it has had no effect.
    NoResponders,
    /// This process lacks the cluster's secret, and must stop.
    WrongSecret,
    /// NATS withholds the keyring from a process that must not work without one. The process must stop.
    NoKeyring,
    /// The keyring has admitted this process before, and now needs a secret that it lacks.
    Excluded,
    Other,
}

impl FailureKind {
    /// Returns true if the process must stop.
    pub(crate) const fn is_fatal(self) -> bool {
        matches!(self, Self::WrongSecret | Self::NoKeyring)
    }
}

impl NatsError {
    pub(crate) fn new(text: impl Into<String>) -> Self {
        Self {
            text: text.into(),
            kind: FailureKind::Other,
        }
    }

    pub(crate) fn with_kind(self, kind: FailureKind) -> Self {
        Self { kind, ..self }
    }
}

impl fmt::Display for NatsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// Returns a function for `map_err` that describes an error with its cause, after the text `what`.
pub(crate) fn failed<E: std::error::Error>(what: &'static str) -> impl Fn(E) -> NatsError {
    move |error| describe(what, &error)
}

fn describe(what: &str, error: &dyn std::error::Error) -> NatsError {
    let mut text = error.to_string();

    // Some errors of `async-nats` include their cause in their text, and others do not.
    if let Some(cause) = error.source().map(ToString::to_string)
        && !text.contains(&cause)
    {
        text = format!("{text}: {cause}");
    }
    NatsError::new(format!("{what}: {text}"))
}
