//! Finds the step of a node that lets a kill do damage. The kill itself is no mistake of the program.

use quipu_node::{Reply, Time};
use quipu_sim::{Endpoint, Fault, key_of};

use super::Failure;
use super::mark::{Mark, Mistake};
use super::stall::MIN_ATTEMPTS;
use crate::history::Action;
use crate::model_check::cluster::Call;

impl Failure {
    /// The time and the victims of the kill, if the execution has one.
    pub(super) fn kill(&self) -> Option<(Time, &[u16])> {
        self.cluster
            .faults
            .iter()
            .find_map(|(at, fault)| match fault {
                Fault::Kill(victims) => Some((*at, &victims[..])),
                _ => None,
            })
    }

    /// The acknowledgement of a lost add that no store had when its node was killed.
    pub(super) fn acknowledgement_before_kill(&self) -> Option<Mark> {
        let (killed, victims) = self.kill()?;
        let is_early = |call: &Call| match (&call.action, &call.reply) {
            (Action::Add(delta), Some((at, Reply::AddOk))) => {
                *at < killed
                    && victims.contains(&call.node)
                    && self.lacks((*delta).into())
                    && !self.may_have_stored(call, killed)
            }
            _ => false,
        };

        let add = self.cluster.calls.iter().position(is_early)?;
        let reply = self.reply(&self.cluster.calls[add])?;
        Some(reply.proving(Mistake::EarlyReply(add)))
    }

    /// The change with which a killed node has taken a lock, if the node of a call waits for it until the end.
    pub(super) fn abandoned_lock(&self, call: usize) -> Option<Mark> {
        let (killed, victims) = self.kill()?;
        let Call { node, invoked, .. } = self.cluster.calls[call];
        let attempts: Vec<_> = self
            .observations()
            .filter(|(event, _)| {
                event.to == Endpoint::Node(node) && event.at >= invoked.max(killed)
            })
            .filter_map(|(_, seen)| key_of(&seen.request))
            .collect();

        let changes: Vec<_> = self.observations().filter(|(_, it)| it.changed).collect();
        let is_lock = |key| {
            let (last, _) = changes.iter().rfind(|(_, it)| key_of(&it.request) == key)?;
            let is_by_victim = victims.iter().any(|it| last.to == Endpoint::Node(*it));
            let tries = attempts.iter().filter(|it| Some(**it) == key).count();
            (is_by_victim && last.at < killed && tries >= MIN_ATTEMPTS).then_some(last.at)
        };
        let taken = attempts.iter().find_map(|key| is_lock(Some(key)))?;
        Some(self.step(taken).proving(Mistake::AbandonedLock(call)))
    }
}
