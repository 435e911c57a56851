//! Stocks in each mode, with a fixed and an elected home.

use quipu_store::Reply::{self, Array, Error, Integer};
use quipu_store::{Mode, stock_of};
use serde_bytes::ByteBuf;

use super::Cluster;
use crate::home::executor::decode;
use crate::testing::{sample_calls, task};
use crate::{Effect, Input, Outcome, Task};

impl Cluster {
    fn with_mode(mode: Mode, is_elected: bool) -> Self {
        let mut cluster = Self::of_three();
        if !is_elected {
            cluster.decide(0, "QUIPU.HOME * paris FIXED");
        }
        cluster.set_mode(mode);
        cluster
    }

    fn set_mode(&mut self, mode: Mode) {
        self.sites[0].store.set_mode(b"", Some(mode));
        self.run(600);
    }

    /// Runs `TAKE` on the stock `k`, as the server does. Returns the number, or the code of the error.
    fn take(&mut self, at: usize, arguments: &str) -> String {
        let task = Task {
            key: ByteBuf::from("k"),
            ..task(&format!("QUIPU.STOCK TAKE k {arguments}"))
        };
        let now = self.sites[at].now;
        let reply = match self.sites[at].run_or_block(task, now) {
            Ok(reply) => decode(&reply).pop(),
            Err(number) => (0..100).find_map(|_| {
                self.run(100);
                self.reply((at, number))
            }),
        };

        match reply {
            Some(Integer(left)) => left.to_string(),
            Some(Error(error)) => error.split(' ').next().unwrap().to_owned(),
            other => format!("{other:?}"),
        }
    }

    /// Sends a blocking command on the key `k` from tokyo to its home.
    fn send_blocking(&mut self, line: &str) -> (usize, u64) {
        let task = Task {
            key: ByteBuf::from("k"),
            ..task(line)
        };
        let now = self.sites[1].now;
        (1, self.sites[1].run_or_block(task, now).unwrap_err())
    }

    /// Lets tokyo send its requests to paris, and lets paris run them. Their results stay in paris.
    fn run_requests(&mut self) {
        self.step(1, Input::Poll);
        self.step(1, Input::Writable("paris".into(), 1 << 20));
        self.step(0, Input::Poll);
    }

    fn ask_transaction(&mut self, lines: &[&str]) -> (usize, u64) {
        let split = |line: &&str| line.split(' ').map(ByteBuf::from).collect();
        let task = Task {
            commands: lines.iter().map(split).collect(),
            watched: Some(Vec::new()),
            ..Task::default()
        };
        self.ask(1, task)
    }

    fn transact(&mut self, lines: &[&str]) -> Reply {
        let request = self.ask_transaction(lines);
        self.run(200);
        self.reply(request).unwrap()
    }
}

#[test]
fn a_sale_and_its_cancellation_each_happen_once() {
    for mode in [Mode::Decisions, Mode::Strong] {
        for is_elected in [false, true] {
            let mut cluster = Cluster::with_mode(mode, is_elected);
            cluster.decide(1, "QUIPU.STOCK ADD k 2");
            for at in 0..3 {
                assert_eq!(cluster.take(at, "2 ID ann"), "0", "{mode:?} {is_elected}");
            }
            assert_eq!(cluster.take(1, "2 ID bob"), "SOLDOUT");

            for (id, units) in [("ann", 2), ("late", 0)] {
                let line = format!("QUIPU.STOCK RETURN k 2 ID {id}");
                let requests = [1, 2].map(|at| cluster.ask(at, task(&line)));
                cluster.run(200);
                for request in requests {
                    assert_eq!(cluster.reply(request), Some(Integer(units)));
                }
                assert_eq!(cluster.take(2, &format!("2 ID {id}")), "CANCELLED");
            }

            assert_eq!(cluster.take(1, "2 ID bob"), "0");
            assert_eq!(cluster.take(2, "1"), "SOLDOUT");
            assert_eq!(cluster.sites[2].call("GET k:sold"), super::bulk("2"));
        }
    }
}

#[test]
fn a_cancelled_sale_beyond_a_partition_returns_when_it_arrives() {
    let mut cluster = Cluster::with_mode(Mode::Decisions, true);
    cluster.sites[2].call("QUIPU.STOCK ADD k 2");
    cluster.run(200);
    cluster.isolated.push(2);
    assert_eq!(cluster.take(2, "2 ID ann"), "0");

    for _ in 0..2 {
        let reply = cluster.decide(1, "QUIPU.STOCK RETURN k 2 ID ann");
        assert_eq!(reply, Some(Integer(0)));
        cluster.isolated.clear();
        (0..300)
            .find(|_| {
                cluster.run(100);
                cluster.sites[0].store.version() == cluster.sites[2].store.version()
            })
            .expect("the sale is sent again");

        for at in [0, 2] {
            assert_eq!(stock_of(&cluster.sites[at].store, b"k").left(), 2);
            assert_eq!(cluster.sites[at].call("GET k:sold"), super::bulk("0"));
        }
    }
}

#[test]
fn a_strong_stock_outlives_its_leader() {
    let mut cluster = Cluster::with_mode(Mode::Strong, true);
    cluster.decide(0, "QUIPU.STOCK ADD k 3");
    let reply = cluster.transact(&["QUIPU.STOCK TAKE k 1 ID ann", "RPUSH orders ann"]);
    assert_eq!(reply, Array(vec![Integer(2), Integer(1)]));

    cluster.isolated.push(0);
    for (arguments, expected) in [("1 ID ann", "2"), ("2", "0"), ("1", "SOLDOUT")] {
        assert_eq!(cluster.take(1, arguments), expected);
    }
}

#[test]
fn units_follow_every_sequence_of_modes_and_homes() {
    for sequence in 0..8 {
        let mut cluster = Cluster::with_mode(Mode::Decisions, true);
        cluster.sites[2].call("QUIPU.STOCK ADD k 9");
        let (mut is_strong, mut is_elected) = (false, true);

        for step in 0..4 {
            if (sequence << 1) >> step & 1 == 0 {
                is_strong = !is_strong;
                cluster.set_mode(if is_strong {
                    Mode::Strong
                } else {
                    Mode::Decisions
                });
            } else {
                is_elected = !is_elected;
                let home = if is_elected { "AUTO" } else { "tokyo FIXED" };
                cluster.decide(2, &format!("QUIPU.HOME * {home}"));
                cluster.run(1000);
            }
            assert_eq!(
                cluster.take(step % 3, "1"),
                (8 - step).to_string(),
                "{sequence}"
            );
        }
        assert_eq!(cluster.take(0, "5"), "0", "{sequence}");
    }
}

#[test]
fn a_blocking_command_runs_once_if_its_mode_changes_on_its_way_to_the_home() {
    let cases = [
        (
            "QUIPU.STOCK ADD k 3",
            "QUIPU.STOCK TAKE k 1",
            Mode::Decisions,
        ),
        ("RPUSH k a b c", "BLPOP k 0", Mode::Local),
    ];
    for (fill, line, mode) in cases {
        for (is_elected, changer) in [(false, 0), (false, 1), (true, 0), (true, 1)] {
            for home_knows_first in [false, true] {
                let mut cluster = Cluster::with_mode(Mode::Strong, is_elected);
                cluster.decide(0, fill);
                if home_knows_first {
                    cluster.sites[0].store.set_mode(b"", Some(mode));
                }

                let request = cluster.send_blocking(line);
                cluster.run_requests();
                cluster.sites[changer].store.set_mode(b"", Some(mode));
                cluster.step(1, Input::Tick);
                cluster.run(5000);

                let case = format!("{line}, {is_elected}, {changer}, {home_knows_first}");
                let reply = cluster.reply(request);
                assert!(matches!(reply, Some(Integer(_) | Array(_))), "{case}");
                let left = match cluster.sites[2].call("LLEN k") {
                    Integer(length) => length,
                    _ => stock_of(&cluster.sites[2].store, b"k").left(),
                };
                assert_eq!(left, 2, "{case}");
            }
        }
    }
}

#[test]
fn a_request_runs_once_if_its_key_loses_its_home_on_the_way() {
    let mut cluster = Cluster::with_mode(Mode::Strong, false);
    let request = cluster.ask(1, task("INCR n"));
    let in_transit = cluster.sites[1].step_and_save(Input::Writable("paris".into(), 1 << 20));

    cluster.sites[0].call("QUIPU.HOME * NONE");
    cluster.step(0, Input::Writable("tokyo".into(), 1 << 20));
    for effect in in_transit {
        if let Effect::Send(_, message) = effect {
            cluster.step(0, Input::Received("tokyo".into(), &message));
        }
    }
    cluster.run(2000);

    assert_eq!(cluster.reply(request), Some(Integer(1)));
    assert_eq!(cluster.sites[2].call("GET n"), super::bulk("1"));
}

#[test]
fn a_sale_at_a_home_that_is_cut_off_has_an_unknown_outcome() {
    for escape in ["QUIPU.HOME * tokyo FORCE", "QUIPU.CONSISTENCY * DECISIONS"] {
        let mut cluster = Cluster::with_mode(Mode::Strong, false);
        cluster.decide(0, "QUIPU.STOCK ADD k 3");
        cluster.sites[1].call("QUIPU.STOCK ADD k 3");
        let request = cluster.send_blocking("QUIPU.STOCK TAKE k 1");
        cluster.run_requests();

        cluster.isolated.push(0);
        cluster.sites[1].call(escape);
        cluster.run(11_000);
        assert_eq!(
            cluster.outcome(request),
            Some(&Outcome::Unknown),
            "{escape}"
        );
    }
}

#[test]
fn the_units_of_a_group_that_is_ended_by_force_are_lost() {
    let mut cluster = Cluster::with_mode(Mode::Strong, true);
    cluster.decide(0, "QUIPU.STOCK ADD k 3");
    cluster.isolated.push(2);
    cluster.sites[2].call("QUIPU.HOME * oslo FORCE");

    assert_eq!(cluster.take(1, "3"), "0");
    let stock = stock_of(&cluster.sites[2].store, b"k");
    assert_eq!((stock.left(), stock.lost), (0, 3));
}

/// Runs each sample in a transaction with an increment. Returns the replies, and the number of increments.
fn run_samples(samples: &[String], mode: Mode, is_elected: bool) -> (Vec<Reply>, Reply) {
    let mut cluster = Cluster::with_mode(mode, is_elected);
    let ask = |line: &String| {
        let prepare = match line.split(' ').next() {
            Some("QUIPU.STOCK") => "QUIPU.STOCK ADD key 5",
            Some("QUIPU.FENCE") => "SET key me NX",
            _ => "PING",
        };
        cluster.ask_transaction(&["INCR runs", "DEL key other", prepare, line])
    };
    let requests: Vec<_> = samples.iter().map(ask).collect();

    cluster.run(500);
    let replies = requests.into_iter().map(|it| cluster.reply(it).unwrap());
    (replies.collect(), cluster.sites[1].call("INCRBY runs 0"))
}

#[test]
fn no_mode_lets_a_transaction_run_in_part() {
    let mut samples = sample_calls();
    samples.retain(|line| {
        let args: Vec<_> = line.split(' ').map(str::as_bytes).collect();
        !line.starts_with("FLUSH")
            && !line.starts_with("SWAPDB")
            && !crate::protocol::begins_batch(&args)
    });
    let succeeds =
        |reply: &Reply| matches!(reply, Array(all) if !matches!(all.last(), Some(Error(_))));
    let (defaults, _) = run_samples(&samples, Mode::Decisions, false);

    for mode in [Mode::Local, Mode::Decisions, Mode::Strong] {
        for is_elected in [false, true] {
            let (replies, runs) = run_samples(&samples, mode, is_elected);
            for ((line, reply), default) in samples.iter().zip(&replies).zip(&defaults) {
                let is_refused = matches!(reply, Error(error)
                    if error.starts_with("EXECABORT") && error.contains(&format!("mode {}", mode.name())));
                assert!(
                    is_refused || succeeds(reply) == succeeds(default),
                    "{mode:?} {is_elected} {line}: {reply:?}"
                );
            }

            let accepted = replies.iter().map(|it| i64::from(matches!(it, Array(_))));
            assert_eq!(runs, Integer(accepted.sum()));
        }
    }
}

#[test]
fn a_transaction_whose_key_has_got_another_home_is_refused_whole() {
    let mut cluster = Cluster::of_three();
    cluster.decide(0, "QUIPU.HOME jp: tokyo");

    let reply = cluster.transact(&["INCR runs", "INCR jp:orders"]);
    assert!(matches!(reply, Error(error) if error.starts_with("CROSSSLOT")));
    assert_eq!(cluster.sites[1].call("EXISTS runs"), Integer(0));
}

#[test]
fn a_retry_that_overtakes_the_last_sale_succeeds() {
    let mut cluster = Cluster::with_mode(Mode::Decisions, false);
    cluster.sites[0].call("QUIPU.STOCK ADD k 1");
    cluster.run(200);

    assert_eq!([0, 1].map(|at| cluster.take(at, "1 ID ann")), ["0", "0"]);
    assert_eq!(cluster.take(1, "1 ID bob"), "SOLDOUT");
}
