//! Faults that the user schedules, such as `3:kill:n0`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use quipu_sim::{Fault, Partition, PartitionKind};

use super::{OptionError, OptionErrorKind, Options, TimedFault, UnknownName, named};

/// A fault at a given time of the load. Its text form is `SECONDS:KIND:NODE`, or `SECONDS:heal`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScriptedFault {
    at: Duration,
    /// The fault and its node. `None` heals all partitions.
    target: Option<(ScriptedKind, u16)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ScriptedKind {
    Kill,
    Restart,
    Pause,
    Resume,
    /// Blocks the node's links in both directions.
    Isolate,
    /// The node sends, but receives nothing.
    BlockInbound,
    /// The node receives, but its messages do not arrive.
    BlockOutbound,
}

named!(ScriptedKind {
    "kill" => Self::Kill,
    "restart" => Self::Restart,
    "pause" => Self::Pause,
    "resume" => Self::Resume,
    "isolate" => Self::Isolate,
    "block-inbound" => Self::BlockInbound,
    "block-outbound" => Self::BlockOutbound,
});

impl ScriptedFault {
    /// Returns the faults in order of time. Fails if one is not within the load, or names a node that does not exist.
    pub fn schedule(script: &[Self], options: &Options) -> Result<Vec<TimedFault>, OptionError> {
        let mut faults = Vec::new();
        for scripted in script {
            let reject = |kind| {
                Err(OptionError {
                    option: "faults",
                    kind,
                })
            };
            if scripted.at >= options.load_span() {
                return reject(OptionErrorKind::FaultAfterLoad(*scripted));
            }

            let fault = match scripted.target {
                None => Fault::Heal,
                Some((kind, node)) if node < options.node_count => {
                    kind.fault(node, options.node_count)
                }
                Some((_, node)) => {
                    return reject(OptionErrorKind::NoSuchNode(node));
                }
            };
            faults.push(TimedFault {
                at: scripted.at,
                fault,
            });
        }

        faults.sort_by_key(|timed| timed.at);
        Ok(faults)
    }
}

impl ScriptedKind {
    /// Returns the fault of this kind for `node`, in a cluster of `node_count` nodes.
    fn fault(self, node: u16, node_count: u16) -> Fault {
        let others = (0..node_count).filter(|other| *other != node);
        let one_way = |blocked| {
            Fault::Partition(Partition {
                kind: PartitionKind::OneWay,
                blocked,
            })
        };

        match self {
            Self::Kill => Fault::Kill(vec![node]),
            Self::Restart => Fault::Restart(vec![node]),
            Self::Pause => Fault::Pause(vec![node]),
            Self::Resume => Fault::Resume(vec![node]),
            Self::Isolate => Fault::Partition(Partition::isolating(&[node], node_count)),
            Self::BlockInbound => one_way(BTreeMap::from([(node, others.collect())])),
            Self::BlockOutbound => one_way(
                others
                    .map(|other| (other, BTreeSet::from([node])))
                    .collect(),
            ),
        }
    }
}

/// Text that is not a [`ScriptedFault`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseFaultError {
    /// The text has the wrong number of parts.
    #[error("give SECONDS:KIND:NODE, such as 3:kill:n0, or SECONDS:heal")]
    Syntax,
    /// The first part is not a time.
    #[error("`{0}` is not a number of seconds")]
    Seconds(String),
    /// The second part is not a kind of fault.
    #[error(transparent)]
    Kind(#[from] UnknownName),
    /// The third part is not a node.
    #[error("`{0}` is not a node: give n0, n1 and so on")]
    Node(String),
}

impl FromStr for ScriptedFault {
    type Err = ParseFaultError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (seconds, target) = match text.trim().split(':').collect::<Vec<_>>()[..] {
            [seconds, "heal"] => (seconds, None),
            [seconds, kind, node] if kind != "heal" => {
                let number = node
                    .strip_prefix('n')
                    .and_then(|number| number.parse().ok());
                let number = number.ok_or_else(|| ParseFaultError::Node(node.to_owned()))?;
                (seconds, Some((kind.parse()?, number)))
            }
            _ => return Err(ParseFaultError::Syntax),
        };

        let at = seconds
            .parse()
            .ok()
            .and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
        Ok(Self {
            at: at.ok_or_else(|| ParseFaultError::Seconds(seconds.to_owned()))?,
            target,
        })
    }
}

impl fmt::Display for ScriptedFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.at.as_secs_f64();
        match self.target {
            Some((kind, node)) => write!(f, "{seconds}:{kind}:n{node}"),
            None => write!(f, "{seconds}:heal"),
        }
    }
}

#[cfg(test)]
mod tests {
    use quipu_node::Rng;

    use super::*;

    fn scheduled(script: &str) -> Result<Vec<String>, String> {
        let script: Vec<ScriptedFault> = script
            .split(',')
            .map(str::parse)
            .collect::<Result<_, ParseFaultError>>()
            .map_err(|error| error.to_string())?;
        let options = Options {
            node_count: 3,
            time_limit: 10,
            ..Options::default()
        };
        let faults =
            ScriptedFault::schedule(&script, &options).map_err(|error| error.to_string())?;
        let describe = |timed: &TimedFault| match &timed.fault {
            Fault::Partition(partition) => format!("{:?} {:?}", timed.at, partition.blocked),
            fault => format!("{:?} {fault:?}", timed.at),
        };
        Ok(faults.iter().map(describe).collect())
    }

    #[test]
    fn a_script_is_sorted_and_blocks_the_right_directions() {
        let faults =
            scheduled("4:kill:n0,0.5:block-inbound:n1,3:heal,2:block-outbound:n1").unwrap();
        assert_eq!(
            faults,
            [
                "500ms {1: {0, 2}}",
                "2s {0: {1}, 2: {1}}",
                "3s Heal",
                "4s Kill([0])"
            ]
        );
    }

    #[test]
    fn a_fault_that_cannot_happen_is_refused_with_the_cause() {
        for (script, cause) in [
            ("3:kill", "SECONDS:KIND:NODE"),
            ("3:heal:n0", "SECONDS:heal"),
            ("3:crash:n0", "choose one of kill"),
            ("3:kill:paris", "`paris` is not a node"),
            ("-1:kill:n0", "`-1` is not a number of seconds"),
            ("3:kill:n3", "--node-count"),
            ("10:heal", "--time-limit"),
        ] {
            let error = scheduled(script).unwrap_err();
            assert!(error.contains(cause), "{script}: {error}");
        }
    }

    #[test]
    fn random_text_is_refused_or_round_trips() {
        let parts = [
            "3", "0.25", "1e99", "NaN", "-0", "", "kill", "isolate", "heal", "n0", "n70000", "né",
        ];
        let mut rng = Rng::new(1);
        let mut accepted = 0;
        for _ in 0..5000 {
            let fields: Vec<_> = (0..=rng.below(4))
                .map(|_| parts[rng.index(parts.len())])
                .collect();
            if let Ok(fault) = fields.join(":").parse::<ScriptedFault>() {
                assert_eq!(fault.to_string().parse(), Ok(fault));
                accepted += 1;
            }
        }
        assert!(accepted > 10, "{accepted}");
    }
}
