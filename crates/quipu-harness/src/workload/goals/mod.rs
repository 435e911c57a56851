//! The goals of each challenge: the demands of its text, including those that Maelstrom does not check.
//!
//! A [`Goal`] pairs a demand with a measurement of the run. Some goals only report a number, and have no verdict.
//!
//! Replication is checked at the end. Clients soon move on to new keys, so they rarely read a write that had time to
//! replicate. After ten quiet seconds, a client therefore asks each node about up to 200 keys:
//!
//! | check | fails if |
//! |---|---|
//! | `commits-kept` | a node has forgotten an offset that it committed over a second earlier |
//! | `commits-shared` | a node lacks a commit that another one acknowledged before the last second of the load |
//! | `replication` | no node ever reads another's write, or a node shows nothing, or an older write of its own, where another shows a newer one |
//!
//! With transactions, each node first gets one write, because a node that only reads `seq-kv` may stay behind. After an
//! error, the write is repeated, up to 20 attempts. If all fail, the node's reads still count, except with `--loss`,
//! `--nemesis store-partition`, or `--seq-kv adversary` or `lazy`.

mod counter;
mod short_run;

use quipu_node::Service;
use quipu_sim::{Endpoint, TraceEvent, TraceKind};

use crate::check::{Checked, FindingName, Goal, GoalName, ReadCheckName, Validity};
use crate::history::{Challenge, ExtraRun, Options, Run, Workload};
use crate::statistics::quantile;
use crate::text::counted;

/// The limit for "within a few seconds" in challenge 3b, in milliseconds.
const FEW_SECONDS_MS: u64 = 5000;

/// Measures the goals of a run's challenge, and includes them in the verdict. Does nothing if the run belongs to no
/// challenge, or was interrupted.
pub fn check_goals(options: &Options, run: &Run, checked: &mut Checked) {
    let Some(challenge) = options.challenge else {
        return;
    };
    if run.interrupted {
        return;
    }

    let meter = Meter {
        options,
        run,
        checked,
    };
    let mut goals = match options.extra_run {
        None => meter.maelstrom_goals(),
        Some(ExtraRun::Restarts) => {
            let goals = meter.answer_goal().into_iter();
            goals.chain([meter.restart_goal()]).collect()
        }
        Some(ExtraRun::StaleReads) => meter.stale_read_goals(),
        Some(ExtraRun::DirtyReads) => vec![meter.committed_reads()],
        Some(ExtraRun::IdleReader) => return,
        Some(ExtraRun::Short(_)) => {
            let goals = meter.short_run_goals();
            return checked.apply_goals(goals);
        }
    };
    goals.extend(meter.workload_goals());
    goals.extend(meter.challenge_goals(challenge));
    checked.apply_goals(goals);
}

/// Measures goals on a run that has been checked.
struct Meter<'a> {
    options: &'a Options,
    run: &'a Run,
    checked: &'a Checked,
}

impl Meter<'_> {
    /// The goals that Maelstrom checks too.
    fn maelstrom_goals(&self) -> Vec<Goal> {
        let all = self.checked.stats.all;
        let finding = self.checked.workload();
        let succeeded = format!("{} of {} operations ok", all.ok, all.total());
        let validity_of = |name| {
            self.checked
                .findings
                .iter()
                .find(|it| it.name == name)
                .map(|it| it.validity)
        };
        let served = match self.options.availability {
            Some(_) => Goal::new(
                GoalName::Finding(FindingName::Availability),
                "total availability",
                succeeded,
                validity_of(FindingName::Availability),
            ),
            None => Goal::new(
                GoalName::Finding(FindingName::Stats),
                "every kind of request is served",
                succeeded,
                validity_of(FindingName::Stats),
            ),
        };

        let detail = |name: &str| {
            finding
                .details
                .get(name)
                .and_then(serde_json::Value::as_u64)
                .unwrap_or(0)
        };
        let (demand, measured) = match self.options.workload {
            Workload::Echo => (
                "each reply repeats the payload".into(),
                format!("{} wrong", detail("error-count")),
            ),
            Workload::UniqueIds => (
                "IDs are unique".into(),
                counted(detail("duplicated-count"), "duplicate"),
            ),
            Workload::Broadcast => (
                "no acknowledged value is lost".into(),
                format!(
                    "{} of {} lost",
                    detail("lost-count"),
                    detail("attempt-count")
                ),
            ),
            Workload::GCounter => (
                "final reads show the sum of the adds".into(),
                self.describe_wrong_finals(),
            ),
            Workload::Kafka => (
                "no message is lost or reordered".into(),
                counted(detail("problem-count"), "problem"),
            ),
            _ => (
                format!("transactions are {}", self.options.consistency_models),
                counted(finding.kinds.len(), "violation"),
            ),
        };

        // Quipu's checkers are stricter than Maelstrom's. For example, they check every final read of a set.
        let is_beyond_maelstrom =
            finding.validity != Validity::Valid && finding.maelstrom == Validity::Valid;
        let correct = Goal::new(
            GoalName::Finding(FindingName::Workload),
            &demand,
            measured,
            Some(finding.validity),
        );
        vec![
            Goal {
                is_beyond_maelstrom,
                ..correct
            },
            Goal {
                is_beyond_maelstrom: false,
                ..served
            },
        ]
    }

    /// The further goals that all challenges of a workload share.
    fn workload_goals(&self) -> Vec<Goal> {
        let answered = || {
            self.goal_from_check(
                ReadCheckName::FinalReadsPresent,
                "every node answers its final reads",
            )
        };
        let mut goals = match self.options.workload {
            Workload::Broadcast | Workload::GCounter => vec![answered()],
            Workload::Kafka => vec![
                answered(),
                self.goal_from_check(
                    ReadCheckName::CommittedOffsets,
                    "listed offsets were committed",
                ),
                self.goal_from_check(ReadCheckName::CommitsKept, "committed offsets are kept"),
            ],
            _ => Vec::new(),
        };
        goals.extend(match self.options.workload {
            _ if self.options.node_count == 1 => None,
            Workload::Kafka => Some(self.goal_from_check(
                ReadCheckName::CommitsShared,
                "committed offsets reach all nodes",
            )),
            Workload::TxnRwRegister if self.options.extra_run.is_none() => {
                Some(self.goal_from_check(ReadCheckName::Replication, "writes reach all nodes"))
            }
            _ => None,
        });
        goals
    }

    /// The goals that depend on the challenge, and not just on its workload.
    fn challenge_goals(&self, challenge: Challenge) -> Vec<Goal> {
        let efficient = |messages, median_ms, maximum_ms| {
            vec![
                self.messages_per_operation(Some(messages)),
                self.stable_latency(GoalName::MedianLatency, "median latency", 0.5, median_ms),
                self.stable_latency(GoalName::MaximumLatency, "maximum latency", 1.0, maximum_ms),
            ]
        };

        match challenge {
            Challenge::SingleNodeBroadcast => {
                vec![self.goal_from_check(
                    ReadCheckName::ReadYourWrites,
                    "a read lists all values received",
                )]
            }
            Challenge::MultiNodeBroadcast => {
                let latency = self.stable_latency(
                    GoalName::MaximumLatency,
                    "maximum latency",
                    1.0,
                    FEW_SECONDS_MS,
                );
                [latency].into_iter().chain(self.message_size()).collect()
            }
            Challenge::FaultTolerantBroadcast => vec![self.reads_served()],
            // With partitions, these challenges demand correctness only.
            Challenge::LowLatencyBroadcast if self.options.nemesis.is_empty() => {
                efficient(30.0, 400, 600)
            }
            Challenge::LowTrafficBroadcast if self.options.nemesis.is_empty() => {
                efficient(20.0, 1000, 2000)
            }
            Challenge::Counter => self.store_goal().into_iter().collect(),
            Challenge::EfficientLog => {
                let failure = quipu_node::KvError::PreconditionFailed.to_string();
                let is_failure = |event: &TraceEvent| {
                    matches!(event.from, Endpoint::Service(_)) && event.label == failure
                };
                let failures = self.message_count(
                    GoalName::FailedCas,
                    "failed compare-and-swaps",
                    &is_failure,
                );
                [self.messages_per_operation(None)]
                    .into_iter()
                    .chain(failures)
                    .collect()
            }
            Challenge::SingleNodeTransactions => {
                vec![
                    self.goal_from_violations(
                        ReadCheckName::AbsentRegisters,
                        "a missing key reads as null",
                        "wrong read",
                    ),
                    self.own_writes(),
                    self.goal_from_violations(
                        ReadCheckName::WritesKept,
                        "reads show the writes of finished transactions",
                        "wrong read",
                    ),
                    self.write_cycles(),
                ]
            }
            Challenge::ReadUncommitted | Challenge::ReadCommitted => {
                let goals = [self.own_writes(), self.write_cycles()];
                goals.into_iter().chain(self.no_store()).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Turns the check `name` of `Checked::reads` into a goal. The goal is unmeasured if the check had nothing to
    /// examine.
    fn goal_from_check(&self, name: ReadCheckName, demand: &str) -> Goal {
        match self
            .checked
            .reads
            .iter()
            .find(|check| check.name == name && check.checked > 0)
        {
            Some(check) => {
                let failure = if name == ReadCheckName::FinalReadsPresent {
                    "missing"
                } else {
                    "wrong"
                };
                let measured = format!("{} of {} {failure}", check.violations, check.checked);
                Goal::new(
                    GoalName::ReadCheck(name),
                    demand,
                    measured,
                    Some(Validity::of(check.violations == 0)),
                )
            }
            None => Goal::unmeasured(GoalName::ReadCheck(name), demand),
        }
    }

    /// Turns the check `name` of `Checked::reads`, which is present only if it has violations, into a goal. `noun`
    /// names a violation.
    fn goal_from_violations(&self, name: ReadCheckName, demand: &str, noun: &str) -> Goal {
        let check = self.checked.reads.iter().find(|check| check.name == name);
        let violations = check.map_or(0, |check| check.violations);
        Goal::new(
            GoalName::ReadCheck(name),
            demand,
            counted(violations, noun),
            Some(Validity::of(violations == 0)),
        )
    }

    /// The goal of [`ExtraRun::DirtyReads`]: the workload's check passes.
    fn committed_reads(&self) -> Goal {
        let finding = self.checked.workload();
        let demand = "reads stay committed when messages are reordered";
        Goal::new(
            GoalName::CommittedReads,
            demand,
            counted(finding.kinds.len(), "violation"),
            Some(finding.validity),
        )
    }

    fn own_writes(&self) -> Goal {
        self.goal_from_violations(
            ReadCheckName::OwnWrites,
            "a transaction reads its own writes",
            "wrong read",
        )
    }

    fn write_cycles(&self) -> Goal {
        self.goal_from_violations(
            ReadCheckName::WriteCycles,
            "transactions do not interleave their writes (G0)",
            "cycle",
        )
    }

    /// The goal that the nodes replicate their data themselves. Partitions spare the stores, so a node that keeps its
    /// data there only seems totally available. `None` if messages were not recorded.
    fn no_store(&self) -> Option<Goal> {
        let stores = [Service::SeqKv, Service::LinKv, Service::LwwKv];
        let requests: usize = stores.into_iter().map(|it| self.requests_to(it)).sum();
        let goal = Goal::new(
            GoalName::NoStore,
            "nodes replicate by themselves, without a store",
            format!("{} to stores", counted(requests, "request")),
            Some(Validity::of(requests == 0)),
        );
        (!self.run.trace.is_empty()).then_some(goal)
    }

    fn requests_to(&self, service: Service) -> usize {
        let sent = self.sent_messages();
        sent.filter(|it| it.to == Endpoint::Service(service))
            .count()
    }

    /// The goal that every read succeeds. A node that answers reads from its own data can do so during a partition.
    fn reads_served(&self) -> Goal {
        let reads = self
            .checked
            .stats
            .by_function
            .get("read")
            .copied()
            .unwrap_or_default();
        let measured = format!("{} of {} reads ok", reads.ok, reads.total());
        let validity = Validity::of(reads.ok == reads.total());
        Goal::new(
            GoalName::ReadsServed,
            "reads succeed during partitions",
            measured,
            Some(validity),
        )
    }

    /// The goal that Maelstrom's `:net :servers :msgs-per-op` is below `limit`. Without a limit, it only reports the
    /// value.
    fn messages_per_operation(&self, limit: Option<f64>) -> Goal {
        const NAME: GoalName = GoalName::MessagesPerOperation;
        let below = limit
            .map(|limit| format!(" below {limit}"))
            .unwrap_or_default();
        let demand = format!("messages per operation{below}");

        let Some(value) = self.run.messages_per_operation() else {
            return Goal::unmeasured(NAME, &demand);
        };
        let validity = limit.map(|limit| Validity::of(value < limit));
        Goal {
            value: Some(value),
            limit,
            ..Goal::new(NAME, &demand, format!("{value:.2}"), validity)
        }
    }

    /// The goal that the quantile `share` of Maelstrom's `:stable-latencies` is below a limit. A value's stable latency
    /// is the time after which no read misses it.
    fn stable_latency(&self, name: GoalName, description: &str, share: f64, limit_ms: u64) -> Goal {
        let demand = format!("{description} below {limit_ms} ms");
        let latencies = self
            .checked
            .workload()
            .visible_after
            .as_deref()
            .unwrap_or_default();
        let Some(ms) = quantile(latencies, share) else {
            return Goal::unmeasured(name, &demand);
        };
        let validity = Validity::of(ms < limit_ms);
        Goal {
            value: Some(ms as f64),
            limit: Some(limit_ms as f64),
            ..Goal::new(name, &demand, format!("{ms} ms"), Some(validity))
        }
    }

    /// Reports the size of the largest message among nodes and services, which shows whether nodes send their whole
    /// state. Only the bodies that the run has kept count, and their total size is limited. `None` if there is none.
    fn message_size(&self) -> Option<Goal> {
        let between_nodes = self
            .sent_messages()
            .filter(|event| !event.from.is_client() && !event.to.is_client());
        let bytes = between_nodes
            .filter_map(|event| self.run.bodies.get(event.id))
            .map(str::len)
            .max()?;

        let goal = Goal::new(
            GoalName::MessageBytes,
            "largest message between nodes",
            counted(bytes, "byte"),
            None,
        );
        Some(Goal {
            value: Some(bytes as f64),
            ..goal
        })
    }

    /// Reports the number of sent messages that `is_counted` selects. `None` if messages were not recorded.
    fn message_count(
        &self,
        name: GoalName,
        description: &str,
        is_counted: &dyn Fn(&TraceEvent) -> bool,
    ) -> Option<Goal> {
        let count = self
            .sent_messages()
            .filter(|event| is_counted(event))
            .count();
        let goal = Goal {
            value: Some(count as f64),
            ..Goal::new(name, description, count.to_string(), None)
        };
        (!self.run.trace.is_empty()).then_some(goal)
    }

    fn sent_messages(&self) -> impl Iterator<Item = &TraceEvent> {
        self.run
            .trace
            .iter()
            .filter(|event| event.kind == TraceKind::Sent)
    }
}
