//! An alarm that can be moved to an earlier time, built on timers that cannot be cancelled.

use crate::node::{Cx, Timer};
use crate::time::Time;

/// The next time at which a node must be woken. Only the newest timer is live; earlier ones are stale.
#[derive(Debug, Default)]
pub(crate) struct Alarm {
    /// The time at which the live timer fires, if one is pending.
    set_for: Option<Time>,
    /// The number of the live timer.
    number: u64,
}

impl Alarm {
    /// Makes sure that the node is woken at `due` or earlier. Sets a new timer only if none is pending by then. `timer`
    /// builds that timer from its number.
    pub(crate) fn set(&mut self, cx: &mut Cx<'_>, due: Time, timer: fn(u64) -> Timer) {
        if self.set_for.is_none_or(|earlier| due < earlier) {
            self.number += 1;
            self.set_for = Some(due);
            cx.set_timer(due.since(cx.now()), timer(self.number));
        }
    }

    /// Clears the alarm if `number` belongs to the live timer, so that it can be set again.
    pub(crate) fn on_timer(&mut self, number: u64) {
        if number == self.number {
            self.set_for = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::node::{Effect, Identity, NodeId};
    use crate::rng::Rng;

    /// Sets the alarm for each of `dues`, in milliseconds, and returns the resulting effects.
    fn timers(alarm: &mut Alarm, dues: &[u64]) -> Vec<Effect> {
        let nodes: Arc<[NodeId]> = [NodeId::new("n0")].into();
        let identity = Identity {
            me: nodes[0].clone(),
            nodes,
            boot: 1,
        };
        let mut rng = Rng::new(1);
        let mut rpc_count = 0;
        let mut effects = Vec::new();
        let rng = &mut rng;
        let rpc_count = &mut rpc_count;
        let mut cx = Cx {
            now: Time::ZERO,
            identity: &identity,
            rng,
            rpc_count,
            effects: &mut effects,
        };
        for due in dues {
            alarm.set(&mut cx, Time::from_millis(*due), Timer::Flush);
        }
        effects
    }

    #[test]
    fn only_an_earlier_time_sets_a_new_timer_and_the_stale_timer_is_ignored() {
        let timer = |millis, number| {
            let after = Time::from_millis(millis).since(Time::ZERO);
            Effect::SetTimer {
                after,
                timer: Timer::Flush(number),
            }
        };
        let mut alarm = Alarm::default();
        assert_eq!(
            timers(&mut alarm, &[9, 9, 20, 5, 5]),
            [timer(9, 1), timer(5, 2)]
        );
        alarm.on_timer(1);
        assert_eq!(timers(&mut alarm, &[9, 5]), []);
        alarm.on_timer(2);
        assert_eq!(timers(&mut alarm, &[9]), [timer(9, 3)]);
    }
}
