//! The errors of the operations that a runtime calls.

use std::fmt;

/// The reason why a site cannot [forget](super::Site::forget) a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ForgetError {
    /// This site is a read replica.
    ReadOnly,
    /// The member is this site.
    ThisSite,
    /// The member has a link to this site.
    Linked,
}

impl ForgetError {
    /// The phrase by which clients of all releases recognize [`Self::Linked`].
    pub const LINKED_PHRASE: &str = "is linked";
}

impl fmt::Display for ForgetError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ReadOnly => f.write_str("this site is read-only: ask another one"),
            Self::ThisSite => f.write_str("a site cannot forget itself: ask another one"),
            Self::Linked => write!(
                f,
                "the site to forget {}: stop it first, and wait five seconds for its link to end",
                Self::LINKED_PHRASE
            ),
        }
    }
}

impl std::error::Error for ForgetError {}

/// A request was not sent, because its home cannot be reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HomeUnreachable {
    /// The name of the home, or an empty string if the key has none.
    pub home: String,
}

impl fmt::Display for HomeUnreachable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.home.is_empty() {
            f.write_str("the key has no home")
        } else {
            write!(f, "the home {} cannot be reached", self.home)
        }
    }
}

impl std::error::Error for HomeUnreachable {}

/// The reason why a site cannot [expel](super::Site::expel) a former member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpelError {
    /// The site is returning.
    Linked,
    /// This site is a read replica.
    ReadOnly,
}

impl fmt::Display for ExpelError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::ReadOnly => "a read replica cannot expel a site: send the command to a member",
            Self::Linked => "the site has returned, and is about to be a member again",
        })
    }
}

impl std::error::Error for ExpelError {}
