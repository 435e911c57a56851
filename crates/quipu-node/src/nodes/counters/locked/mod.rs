//! `locked`: a counter protected by a lock in the store, with a lease.
//!
//! The *store* is the service `seq-kv`, and a *record* here is a value in it, not bytes that the node persists.
//!
//! The lock is one key. It contains `"free"`, or `{holder, nonce}` with a nonce that is never reused. A node acquires
//! the lock by a swap from free to held, and releases it by the opposite swap. Clocks are not synchronized, so a record
//! contains no time. Instead, a node that has seen the *same* held record for the duration of a lease, by its own
//! clock, may break the lock by a swap from that record to its own. A record with the node's own name is replaced at
//! once: a node does one thing at a time, so the record is left over from a lost answer or an earlier incarnation.
//! Waiting uses back-off with jitter. A node collects requests while it waits, and carries them all out under one lock.
//! After releasing the lock, it *rests*: it pauses so that other nodes can acquire the lock.
//!
//! A lease cannot stop a holder that was paused, or whose message was slow, from writing after the lock was broken.
//! **Fencing** can. The holder draws a token from the timestamp oracle, and the data record is `{value, token}`. A
//! write is a swap from the record that was read, and is rejected if that record has a newer token. With
//! [`Settings::fencing`] off, the data is a plain integer, and a paused holder overwrites the changes of other nodes.
//! The holder does not check its lease before it writes, because a check would only make the bug rarer.
//!
//! On Maelstrom's store, the swap that acquires the lock also moves the holder to the newest state, so its plain read
//! is fresh. Sequential consistency alone does not guarantee this: the read may be stale, and an unfenced sum may be
//! wrong. With fencing, the swap on the record keeps adds exact, but a read may still be stale.
//!
//! Left out: fairness between nodes, and renewal of leases.

mod hold;
mod work;

use std::fmt;
use std::time::Duration;

use self::hold::{Acquire, LockRecord, release};
use self::work::Work;
use super::batch::Batch;
use crate::nodes::failure::Failure;
use crate::nodes::settings::Settings;
use crate::{Coroutines, Cx, Event, KvClient, Line, Node, Service, Time};

/// The minimum time to wait for answers to messages that must be sent even after the deadline.
const GRACE: Duration = Duration::from_millis(100);

/// The cap on the measured time under the lock, from which the rest and the average work time are derived. With jitter,
/// a rest lasts up to 1.5 times as long.
const MAX_REST: Duration = Duration::from_millis(500);

/// When acquiring the lock times out, requests with less than four times the average work time left fail too. This
/// constant caps that threshold.
const MAX_ALLOWANCE: Duration = Duration::from_secs(2);

/// The counter with a lock. See the [module documentation](self).
#[derive(Debug)]
pub struct Locked {
    settings: Settings,
    waiting: Batch,
    /// The number of nonces used since the start.
    nonces: u64,
    /// The time at which the lock was last acquired.
    acquired_at: Time,
    /// The moving average of the time that the work under the lock takes. Requests with less than twice this time left
    /// are not served.
    average_work_time: Duration,
    /// The current activity: acquiring the lock, working, releasing it, or resting. There is at most one.
    coroutines: Coroutines<Ended>,
}

/// The result of a coroutine. The coroutines form a cycle: acquire, work, release, rest.
enum Ended {
    Acquired(Result<LockRecord, Failure>),
    Worked {
        record: LockRecord,
        batch: Batch,
        result: Result<i64, Failure>,
    },
    Released,
    Rested,
}

impl Locked {
    /// Creates a node that has not started.
    pub fn new(settings: &Settings) -> Self {
        Self {
            settings: settings.clone(),
            waiting: Batch::default(),
            nonces: 0,
            acquired_at: Time::ZERO,
            average_work_time: Duration::ZERO,
            coroutines: Coroutines::new(),
        }
    }

    /// Starts to acquire the lock if requests are waiting and no coroutine is running. Like the other `start_*`
    /// methods, returns the coroutine's result if it ended without waiting.
    fn start_acquire(&mut self, cx: &mut Cx<'_>) -> Option<Ended> {
        if !self.coroutines.is_empty() {
            return None;
        }
        let give_up_at = self.waiting.give_up_at(&self.settings)?;

        self.nonces += 1;
        let record = LockRecord::new(
            cx.me().to_text(),
            &format!("{:x}-{}", cx.boot(), self.nonces),
        );

        let Settings {
            question_timeout,
            lease,
            ..
        } = self.settings;
        self.coroutines.start(cx, |line| async move {
            let kv = KvClient::seq_kv(line.clone(), question_timeout).until(give_up_at);
            let acquire = Acquire {
                kv: &kv,
                clock: &line,
                lease,
                give_up_at,
            };
            Ended::Acquired(acquire.run(record).await)
        })
    }

    /// Starts to carry out the waiting requests under the lock. Requests with too little time left fail first. If none
    /// remains, starts to release the lock instead.
    fn start_work(&mut self, cx: &mut Cx<'_>, record: LockRecord) -> Option<Ended> {
        // Refuse the requests that the work would not finish in time.
        let mut late = self
            .waiting
            .take_overdue(&self.settings, cx.now() + self.average_work_time * 2);
        let no_time = Failure::NotDone("the lock was acquired too late".into());
        late.answer_adds::<()>(cx, &Err(no_time.clone()));
        late.answer_reads(cx, &Err(no_time));

        let Some(give_up_at) = self.waiting.give_up_at(&self.settings) else {
            return self.start_release(cx, record);
        };

        let mut batch = std::mem::take(&mut self.waiting);
        let settings = self.settings.clone();
        self.coroutines.start(cx, |line| async move {
            let client = |service| client(&line, service, &settings, give_up_at);
            let kv = client(Service::SeqKv);
            let oracle = client(Service::LinTso);

            let mut work = Work {
                kv: &kv,
                batch: &mut batch,
                attempts: settings.attempts,
            };
            let result = if settings.fencing {
                work.run_fenced(&oracle).await
            } else {
                // A holder that was paused does not notice, and writes even if its lease has expired.
                work.run_unfenced(&kv.clone().with_grace(GRACE)).await
            };
            Ended::Worked {
                record,
                batch,
                result,
            }
        })
    }

    /// Starts to release the lock, with a deadline early enough to answer the waiting requests in time.
    fn start_release(&mut self, cx: &mut Cx<'_>, record: LockRecord) -> Option<Ended> {
        let latest = cx.now() + self.settings.question_timeout * 2;
        let give_up_at = match self.waiting.give_up_at(&self.settings) {
            Some(first) => first.min(latest),
            None => latest,
        };

        let settings = self.settings.clone();
        self.coroutines.start(cx, |line| async move {
            let kv = client(&line, Service::SeqKv, &settings, give_up_at).with_grace(GRACE);
            release(&kv, record).await;
            Ended::Released
        })
    }

    /// Leaves the lock to other nodes for about as long as this node held it. Otherwise the last holder would always
    /// win.
    fn start_rest(&mut self, cx: &mut Cx<'_>) -> Option<Ended> {
        let hold_time = cx.now().since(self.acquired_at).min(MAX_REST);

        // Between 0.5 and 1.5 times as long, at random.
        let mut rest =
            hold_time / 2 + hold_time * u32::try_from(cx.rng().below(1000)).unwrap_or(500) / 1000;
        if let Some(give_up_at) = self.waiting.give_up_at(&self.settings) {
            // Waiting requests must still be answered in time.
            rest = rest.min(give_up_at.since(cx.now()) / 2);
        }

        if rest.is_zero() {
            return Some(Ended::Rested);
        }
        self.coroutines.start(cx, |line| async move {
            line.pause(rest).await;
            Ended::Rested
        })
    }

    /// Answers the requests that `ended` completes, and starts the next coroutine of the cycle. That coroutine may end
    /// without waiting, hence the loop.
    fn finish(&mut self, cx: &mut Cx<'_>, ended: Option<Ended>) {
        let mut next = ended;
        while let Some(ended) = next.take() {
            next = match ended {
                Ended::Acquired(Ok(record)) => {
                    self.acquired_at = cx.now();
                    self.start_work(cx, record)
                }
                Ended::Acquired(Err(failure)) => {
                    let timed_out = matches!(failure, Failure::NotDone(_))
                        && self.has_overdue_request(cx.now());
                    let mut failed = if timed_out {
                        // Requests with little time left would make the next attempt too short as well.
                        let too_late = cx.now() + (self.average_work_time * 4).min(MAX_ALLOWANCE);
                        self.waiting.take_overdue(&self.settings, too_late)
                    } else {
                        std::mem::take(&mut self.waiting)
                    };

                    failed.answer_adds::<()>(cx, &Err(failure.clone()));
                    failed.answer_reads(cx, &Err(failure));
                    self.start_acquire(cx)
                }
                Ended::Worked {
                    record,
                    mut batch,
                    result,
                } => {
                    let work_time = cx.now().since(self.acquired_at).min(MAX_REST);
                    self.average_work_time = (self.average_work_time + work_time) / 2;

                    batch.answer_adds(cx, &result);
                    batch.answer_reads(cx, &result.map(i128::from));
                    self.start_release(cx, record)
                }
                Ended::Released => self.start_rest(cx),
                Ended::Rested => self.start_acquire(cx),
            };
        }
    }

    fn has_overdue_request(&self, now: Time) -> bool {
        self.waiting
            .give_up_at(&self.settings)
            .is_some_and(|give_up_at| give_up_at <= now)
    }
}

impl Node for Locked {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        let ended = match event {
            Event::Request { from, request } => {
                self.waiting.push(cx, from, &request);
                self.start_acquire(cx)
            }
            Event::Answer { question, result } => self.coroutines.answer(cx, question, result),
            Event::Timer(timer) => self.coroutines.timer(cx, timer),
            Event::Start { .. } | Event::Peer { .. } | Event::Durable { .. } => None,
        };

        self.finish(cx, ended);
    }
}

impl fmt::Debug for Ended {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Acquired(_) => "Acquired",
            Self::Worked { .. } => "Worked",
            Self::Released => "Released",
            Self::Rested => "Rested",
        })
    }
}

/// Creates a key-value client whose calls end by `give_up_at`.
fn client(line: &Line, service: Service, settings: &Settings, give_up_at: Time) -> KvClient {
    KvClient::new(line.clone(), service, settings.question_timeout).until(give_up_at)
}
