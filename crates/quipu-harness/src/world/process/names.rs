//! The names of nodes in messages.

use std::borrow::Cow;
use std::collections::BTreeSet;

use quipu_node::{NodeId, Request};
use quipu_sim::Endpoint;

/// The names that nodes have in messages, by number. Without any, they are n0, n1, and so on.
///
/// Only messages use the names. Reports, logs and directories use the numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeNames(Vec<String>);

/// A name that a node cannot have.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    /// The name is empty.
    #[error("a node has an empty name")]
    Empty,
    /// The name is that of a client or a service.
    #[error("`{0}` is the name of a client or a service")]
    Reserved(String),
    /// The name occurs twice.
    #[error("two nodes are called `{0}`")]
    Duplicate(String),
}

impl NodeNames {
    /// Checks the names. None may be empty, occur twice, or be that of a client or a service.
    pub fn new(names: Vec<String>) -> Result<Self, NameError> {
        let mut seen = BTreeSet::new();
        for name in &names {
            if name.is_empty() {
                return Err(NameError::Empty);
            }
            if matches!(name.parse(), Ok(Endpoint::Client(_) | Endpoint::Service(_))) {
                return Err(NameError::Reserved(name.clone()));
            }
            if !seen.insert(name.as_str()) {
                return Err(NameError::Duplicate(name.clone()));
            }
        }
        Ok(Self(names))
    }

    /// The names, or none if they are n0, n1, and so on.
    pub fn given(&self) -> &[String] {
        &self.0
    }

    /// The name of an endpoint.
    pub(super) fn of(&self, endpoint: Endpoint) -> String {
        let given = match endpoint {
            Endpoint::Node(node) => self.0.get(usize::from(node)),
            _ => None,
        };
        given.cloned().unwrap_or_else(|| endpoint.to_string())
    }

    /// The endpoint with a name.
    pub(super) fn find(&self, name: &str) -> Option<Endpoint> {
        let position = self.0.iter().position(|other| other == name);
        if let Some(node) = position.and_then(|node| u16::try_from(node).ok()) {
            return Some(Endpoint::Node(node));
        }
        // With custom names, `n0`, `n1` and so on no longer name nodes.
        let is_valid =
            |endpoint: &Endpoint| self.0.is_empty() || !matches!(endpoint, Endpoint::Node(_));
        name.parse().ok().filter(is_valid)
    }

    /// Replaces `n0`, `n1` and so on in a request by the custom names. Only `topology` contains names of nodes.
    pub(super) fn translated<'a>(&self, request: &'a Request) -> Cow<'a, Request> {
        let Request::Topology(topology) = request else {
            return Cow::Borrowed(request);
        };
        let name = |node: &NodeId| match node.as_str().parse() {
            Ok(endpoint) => NodeId::new(self.of(endpoint)),
            Err(_) => node.clone(),
        };
        let neighbours = topology
            .iter()
            .map(|(node, list)| (name(node), list.iter().map(name).collect()));
        Cow::Owned(Request::Topology(neighbours.collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(names: &[&str]) -> Result<NodeNames, String> {
        NodeNames::new(names.iter().map(ToString::to_string).collect())
            .map_err(|error| error.to_string())
    }

    #[test]
    fn given_names_replace_the_numbers() {
        let plain = NodeNames::default();
        let given = names(&["n1", "beta"]).unwrap();
        assert_eq!(
            (plain.of(Endpoint::Node(1)), plain.find("n1")),
            ("n1".into(), Some(Endpoint::Node(1)))
        );
        assert_eq!(
            (given.of(Endpoint::Node(0)), given.find("n1")),
            ("n1".into(), Some(Endpoint::Node(0)))
        );
        assert_eq!(
            (given.find("beta"), given.find("n0")),
            (Some(Endpoint::Node(1)), None)
        );
        assert_eq!(given.find("c3"), Some(Endpoint::Client(3)));
    }

    #[test]
    fn ambiguous_names_are_refused() {
        assert_eq!(names(&["a", ""]).unwrap_err(), "a node has an empty name");
        assert_eq!(
            names(&["a", "b", "a"]).unwrap_err(),
            "two nodes are called `a`"
        );
        assert_eq!(
            names(&["c0"]).unwrap_err(),
            "`c0` is the name of a client or a service"
        );
        assert_eq!(
            names(&["seq-kv"]).unwrap_err(),
            "`seq-kv` is the name of a client or a service"
        );
    }
}
