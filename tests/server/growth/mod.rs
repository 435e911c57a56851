//! The way from one server to several machines: splits, the stored assignment, drains and exports.

mod assignment;
mod export;
mod refusals;
mod split;

use std::sync::atomic::{AtomicBool, Ordering};

use quipu_testkit::{Signal, wait_for};

use crate::status::{are_ranges, until_status_at};

use crate::nats::NatsCluster;
use crate::production::{self, ADMIN_FLAGS, DOCTOR_FLAGS};
use crate::ranges::{Call, Machine, call_once, cluster_call_with};
use crate::routes::check_delivery;
use crate::{check_concurrently, run_quipu, run_then_stop};

/// The number of counters and of stocks.
const ITEMS: u64 = 12;

/// The initial units of each stock.
const UNITS: u64 = 100_000;

/// The expected state of counters and stocks. Each round adds one to every counter, and sells one unit of every stock.
struct Ledger {
    rounds: u64,
    call: Call,
}

impl Ledger {
    fn open(port: u16) -> Self {
        Self::open_with(call_once, port)
    }

    fn open_with(call: Call, port: u16) -> Self {
        for item in 0..ITEMS {
            let added =
                cluster_call_with(call, port, &format!("QUIPU.STOCK ADD stock:{item} {UNITS}"));
            assert_eq!(added, format!(":{UNITS}"));
        }

        let mut ledger = Self { rounds: 0, call };
        ledger.add_round(port);
        ledger
    }

    fn add_round(&mut self, port: u16) {
        send_round(self.call, port, self.rounds);
        self.rounds += 1;
    }

    /// Adds rounds while `change` runs.
    fn write_during(&mut self, port: u16, change: impl FnOnce()) {
        let is_over = AtomicBool::new(false);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                while !is_over.load(Ordering::Relaxed) {
                    self.add_round(port);
                    std::thread::park_timeout(std::time::Duration::from_millis(200));
                }
            });
            run_then_stop(&is_over, change);
        });
    }

    /// Retries all rounds and adds one, and then checks that each has counted once.
    #[track_caller]
    fn check(&mut self, port: u16) {
        // A retry would repair a loss.
        self.check_values(port);
        (0..self.rounds).for_each(|round| send_round(self.call, port, round));
        self.add_round(port);
        self.check_values(port);
    }

    #[track_caller]
    fn check_values(&self, port: u16) {
        let count = format!("\"{}\"", self.rounds);
        let left = format!("\"left\" :{} ", UNITS - self.rounds);
        for item in 0..ITEMS {
            until_reply_with(self.call, port, &format!("GET count:{item}"), |reply| {
                reply == count
            });
            until_reply_with(
                self.call,
                port,
                &format!("QUIPU.STOCK SHOW stock:{item}"),
                |reply| reply.contains(&left) && reply.ends_with("\"lost\" :0]"),
            );
        }
    }
}

fn send_round(call: Call, port: u16, round: u64) {
    for item in 0..ITEMS {
        for command in ["QUIPU.INCRBY count", "QUIPU.STOCK TAKE stock"] {
            until_reply_with(
                call,
                port,
                &format!("{command}:{item} 1 ID round-{round}"),
                |reply| reply.starts_with(':'),
            );
        }
    }
}

/// Repeats a command, with its redirections, until its reply is the wanted one.
#[track_caller]
pub(crate) fn until_reply(port: u16, command: &str, is_wanted: impl Fn(&str) -> bool) {
    until_reply_with(call_once, port, command, is_wanted);
}

#[track_caller]
fn until_reply_with(call: Call, port: u16, command: &str, is_wanted: impl Fn(&str) -> bool) {
    let mut reply = String::new();
    let result = quipu_testkit::try_wait_for(command, quipu_testkit::TIMEOUT, || {
        reply = cluster_call_with(call, port, command);
        is_wanted(&reply).then_some(())
    });
    assert!(result.is_ok(), "{command}: {reply}");
}

/// Waits until the first process of a machine has data of exactly these ranges.
#[track_caller]
fn until_held(machine: &Machine, ranges: &str) {
    until_status_at(&mut machine.client(0), |it| {
        are_ranges(it.ranges_held.as_ref(), ranges)
    });
}

/// Waits until the first process of a machine has received exactly these ranges completely.
#[track_caller]
pub(crate) fn until_caught_up(machine: &Machine, ranges: &str) {
    until_status_at(&mut machine.client(0), |it| {
        are_ranges(it.ranges_caught_up.as_ref(), ranges)
    });
}

/// Waits until the layout gives exactly these ranges to a machine.
#[track_caller]
pub(crate) fn until_assigned(machine: &Machine, ranges: &str) {
    until_status_at(&mut machine.client(0), |it| {
        are_ranges(it.machine_ranges.as_ref(), ranges)
    });
}

/// Runs `quipu` in the directory of a machine, and checks its exit code and a part of its output.
#[track_caller]
pub(crate) fn expect_exit(machine: &Machine, line: &str, code: i32, part: &str) {
    let (found, output) = run_quipu(&machine.dir, line);
    assert!(
        found == Some(code) && output.contains(part),
        "{line}: {found:?} {output}"
    );
}

#[track_caller]
fn split(machine: &Machine, options: &str) {
    expect_exit(
        machine,
        &format!("split --data data {options}"),
        0,
        "has the ranges",
    );
}

#[track_caller]
fn drain(machine: &Machine, options: &str) {
    let line = format!("drain --server 127.0.0.1:{} {options}", machine.port);
    expect_exit(machine, &line, 0, "has left the cluster");
    assert_eq!(machine.process.until_exited(), Some(0));
}

#[test]
#[ignore = "run by the step scenarios"]
fn one_server_grows_to_four_machines_without_losing_a_count() {
    let mut ann = Machine::in_production("--site ann");
    let port = ann.port;
    let mut ledger = Ledger::open_with(production::call_as_app, port);

    ann.stop();
    split(&ann, "--config quipu.conf --ranges 4");
    let mut nats = NatsCluster::in_production();
    let log = nats.option();
    let options = |name: &str, ranges: u16| format!("--site {name} --ranges {ranges} {log}");
    ann.restart_with(&options("ann", 4));
    until_caught_up(&ann, "0,1,2,3");
    ledger.check(port);

    let join =
        |name, range: u16| Machine::in_production(&format!("{} --hold {range}", options(name, 4)));
    let [bob, cem, dan] = [join("bob", 1), join("cem", 2), join("dan", 3)];
    ledger.write_during(port, || {
        // Range 3 keeps two holders.
        for (range, target) in [("1", &bob), ("2", &cem)] {
            until_caught_up(target, range);
            let to = target.port;
            let line =
                format!("move {range} --server 127.0.0.1:{port} --to 127.0.0.1:{to} {ADMIN_FLAGS}");
            expect_exit(&ann, &line, 0, "");
        }
        until_caught_up(&dan, "3");
    });
    ledger.check(port);

    let node = nats.leader("quipu-4-1-0");
    ledger.write_during(port, || {
        nats.fail(node, Signal::KILL);
        nats.leader("quipu-4-1-0");
    });
    ledger.check(port);

    let eva = join("eva", 1);
    ledger.write_during(port, || {
        until_caught_up(&eva, "1");
        drain(&bob, &format!("--to 127.0.0.1:{} {ADMIN_FLAGS}", eva.port));
    });
    ledger.check(port);

    // NATS needs all three nodes to create streams.
    nats.restart(node);
    let mut machines = [("ann", ann), ("cem", cem), ("dan", dan), ("eva", eva)];
    for (_, machine) in &mut machines {
        machine.stop();
    }
    check_concurrently(&machines, |(_, machine)| {
        split(machine, &format!("--config quipu.conf --ranges 8 {log}"));
    });
    for (name, machine) in &mut machines {
        machine.restart_with(&options(name, 8));
    }

    // A range serves its keys only once it has created its streams.
    for ((_, machine), ranges) in machines.iter().zip(["0,1,6,7", "4,5", "6,7", "2,3"]) {
        until_caught_up(machine, ranges);
    }
    ledger.check(port);
    for (_, machine) in &machines {
        ledger.check_values(machine.port);
    }

    let doctor = format!("doctor --server 127.0.0.1:{port} {DOCTOR_FLAGS}");
    // No range has the three holders that failover needs.
    wait_for("a cluster without any other problem", || {
        let report = run_quipu(&machines[0].1.dir, &doctor).1;
        (report.contains("failover has not begun") && report.contains("\n0 warnings,"))
            .then_some(())
    });

    let mut subscriber = machines[1].1.client(0);
    subscriber.call("SUBSCRIBE news");
    check_delivery(&mut machines[0].1.client(0), &mut subscriber);
}
