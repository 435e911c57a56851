//! The name of a set of data, which keeps unrelated replicas apart.

use serde::{Deserialize, Serialize};

use crate::error::Error;

/// The name as a log stores it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Label {
    pub(crate) name: String,
    /// True if the directory was in use before it got the name. Its peers may then have none yet.
    pub(crate) began_unnamed: bool,
}

/// The choices of the application.
#[derive(Clone, Debug, Default)]
pub(crate) struct Dataset {
    /// The public API requires it. The tests leave it out to stand for a replica of release 0.1.8.
    pub(crate) name: Option<String>,
    pub(crate) accepts_unnamed: Option<bool>,
}

impl Dataset {
    /// The label of a new log.
    pub(crate) fn new_label(&self) -> Option<Label> {
        self.label(false)
    }

    /// Checks the label of an existing log. Returns the one that the log has from now on.
    pub(crate) fn check_log(&self, found: Option<&Label>) -> Result<Option<Label>, Error> {
        match found {
            None => Ok(self.label(true)),
            Some(label) if self.name.as_ref() == Some(&label.name) => Ok(Some(label.clone())),
            Some(label) => Err(self.refuse(Some(&label.name))),
        }
    }

    /// Takes the choice that the application has left open from the label of its log.
    pub(crate) fn with_defaults_of(mut self, label: Option<&Label>) -> Self {
        let began_unnamed = label.is_none_or(|label| label.began_unnamed);
        self.accepts_unnamed.get_or_insert(began_unnamed);
        self
    }

    /// Checks the name in a message. If only one side has a name, that side decides.
    pub(crate) fn check_peer(&self, found: Option<&str>) -> Result<(), Error> {
        match (self.name.as_deref(), found) {
            (None, _) => Ok(()),
            (Some(_), None) if self.accepts_unnamed == Some(true) => Ok(()),
            (Some(ours), Some(theirs)) if ours == theirs => Ok(()),
            (Some(_), _) => Err(self.refuse(found)),
        }
    }

    fn label(&self, began_unnamed: bool) -> Option<Label> {
        self.name.clone().map(|name| Label {
            name,
            began_unnamed,
        })
    }

    fn refuse(&self, found: Option<&str>) -> Error {
        Error::OtherDataset {
            expected: self.name.clone(),
            found: found.map(String::from),
        }
    }
}
