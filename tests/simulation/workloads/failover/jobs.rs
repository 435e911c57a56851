//! The check of queues: each job has one receiver, or is still there.

use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::ReplicaId;
use quipu_store::{Frame, Reply, Version, results_of};

use crate::workloads::decode_reply;
use crate::workloads::text;

/// The prefix of a job's name, which its number follows.
const JOB: &str = "job";

#[derive(Default)]
pub(crate) struct Jobs {
    /// The plain write that has added each job to a list or a set. Other jobs have none.
    added: Vec<Option<(ReplicaId, u64)>>,
    /// The jobs whose push the home has acknowledged.
    acknowledged: BTreeSet<usize>,
    received: BTreeSet<usize>,
    /// The requests whose results some site has applied.
    results: BTreeSet<(ReplicaId, u64)>,
    /// The incarnation for whose client a home has last taken each job.
    takers: BTreeMap<usize, ReplicaId>,
    /// The number of pops of each incarnation whose replies no client has received.
    unanswered: BTreeMap<ReplicaId, usize>,
}

impl Jobs {
    /// Returns the name of the job that is added next.
    pub(crate) fn next_name(&self) -> String {
        format!("{JOB}{}", self.added.len())
    }

    /// Records the next job, and returns its number. `change` is the incarnation and number of its push. A stream entry
    /// or a push at the home has none.
    pub(crate) fn record_added(&mut self, change: Option<(ReplicaId, u64)>) -> usize {
        self.added.push(change);
        self.added.len() - 1
    }

    /// Records the reply to a push at the home.
    pub(crate) fn acknowledge(&mut self, job: usize) {
        self.acknowledged.insert(job);
    }

    /// Records that a client of this incarnation has sent a pop, which is unanswered until [`Self::receive`].
    pub(crate) fn record_pop(&mut self, incarnation: ReplicaId) {
        *self.unanswered.entry(incarnation).or_default() += 1;
    }

    /// Records the reply to a pop. Fails if one of its jobs was already received.
    pub(crate) fn receive(&mut self, incarnation: ReplicaId, reply: &Reply) -> Result<(), String> {
        self.unanswered
            .entry(incarnation)
            .and_modify(|count| *count -= 1);
        let repeated = jobs_in(reply)
            .into_iter()
            .find(|job| !self.received.insert(*job));
        repeated.map_or(Ok(()), |job| Err(format!("{JOB}{job} is handed out twice")))
    }

    /// Records the jobs that a frame takes for the clients of other sites.
    pub(crate) fn record_results(&mut self, frame: &Frame) {
        for ((asker, _), reply) in
            results_of(&frame.bytes).filter(|(id, _)| self.results.insert(*id))
        {
            let jobs = jobs_in(&decode_reply(reply));
            self.takers.extend(jobs.into_iter().map(|job| (job, asker)));
        }
    }

    /// Records the jobs in a reply that a site has for a client of this incarnation.
    pub(crate) fn record_taken(&mut self, taker: ReplicaId, reply: &Reply) {
        let jobs = jobs_in(reply);
        self.takers.extend(jobs.into_iter().map(|job| (job, taker)));
    }

    /// Checks that each job was received or remains, exactly once. `remaining` has the jobs in the queues, `version` is
    /// that of all sites, and `alive` has their current incarnations.
    ///
    /// As with Redis, a job can be lost with the reply to a client whose own site has ended. A power cut can also lose
    /// a plain push that no decision has seen. Stream entries are checked only for duplicates.
    pub(crate) fn check(
        &mut self,
        remaining: &Reply,
        version: &Version,
        alive: &[ReplicaId],
    ) -> Result<(), String> {
        let mut found = self.received.clone();
        if let Some(job) = jobs_in(remaining)
            .into_iter()
            .find(|job| !found.insert(*job))
        {
            return Err(format!("{JOB}{job} exists twice"));
        }

        for (job, change) in self.added.iter().enumerate() {
            let is_pushed = match *change {
                Some((pusher, number)) => version.of(pusher) >= number,
                None if self.acknowledged.contains(&job) => true,
                None => continue,
            };
            let taker = self.takers.get(&job).filter(|taker| !alive.contains(taker));
            // Each unanswered pop explains one lost job.
            let explains_loss = |taker: &ReplicaId| match self.unanswered.get_mut(taker) {
                Some(count) if *count > 0 => {
                    *count -= 1;
                    true
                }
                _ => false,
            };

            match (is_pushed, found.contains(&job)) {
                (true, false) if !taker.is_some_and(explains_loss) => {
                    return Err(format!("{JOB}{job} is lost"));
                }
                (false, true) => {
                    return Err(format!("{JOB}{job} was handed out, but its push is lost"));
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// Returns the numbers of the jobs that a reply names.
fn jobs_in(reply: &Reply) -> Vec<usize> {
    match reply {
        Reply::Array(parts) => parts.iter().flat_map(jobs_in).collect(),
        _ => text(reply.clone())
            .and_then(|name| name.strip_prefix(JOB)?.parse().ok())
            .into_iter()
            .collect(),
    }
}
