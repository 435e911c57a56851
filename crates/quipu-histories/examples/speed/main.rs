//! Prints how long the checkers take: `cargo run --release --example speed -p quipu-histories`. An argument after `--`
//! (`logs`, `transactions` or `registers`) selects one checker.

#![expect(clippy::print_stdout, reason = "the times are the output")]
#![expect(clippy::disallowed_methods, reason = "the clock measures the checkers")]

mod logs;
mod registers;
mod transactions;

use std::time::Instant;

use quipu_histories::transaction::{
    Action, ConsistencyModel, Report, check_lists, check_registers,
};
use quipu_histories::{log, register};

fn main() {
    let wanted = std::env::args().nth(1).unwrap_or_default();
    for (name, time) in [
        ("logs", time_logs as fn()),
        ("transactions", time_transactions),
        ("registers", time_registers),
    ] {
        if name.starts_with(&wanted) {
            time();
        }
    }
}

fn time_registers() {
    // Make the history non-linearizable: the last read returns the value of the first read that found one.
    let load = registers::Load {
        operations: 10_000,
        keys: 1,
        clients: 10,
        values: i64::MAX,
        lost: 0.05,
        seed: 1,
    };
    let mut history = registers::history(&load);

    let reads = || {
        history
            .iter()
            .filter(|operation| operation.is_ok())
            .map(|operation| operation.action.action)
    };
    let old = reads().find(|action| matches!(action, register::Action::Read(Some(_))));
    let last = history.iter_mut().rfind(|operation| {
        operation.is_ok() && matches!(operation.action.action, register::Action::Read(_))
    });
    if let (Some(old), Some(last)) = (old, last) {
        last.action.action = old;
    }

    let begin = Instant::now();
    if let Some(register::Verdict::Impossible(violation)) = register::check(&history).remove(&0) {
        println!(
            "registers: one old read after 10000 operations: {:.1?}, {}",
            begin.elapsed(),
            violation.reason
        );
    }

    let seed = 1;
    for (operations, keys, clients, values, lost) in [
        (10_000, 100, 10, 5, 0.0),
        (10_000, 100, 10, 5, 0.1),
        (10_000, 1, 10, 5, 0.0),
        (10_000, 1, 10, 5, 0.1),
        (10_000, 1, 10, 5, 0.5),
        (10_000, 1, 10, 1_000_000, 0.1),
        (10_000, 1, 30, 5, 0.0),
        (10_000, 1, 100, 5, 0.0),
        (100_000, 100, 10, 5, 0.1),
        (100_000, 1, 10, 5, 0.1),
    ] {
        let history = registers::history(&registers::Load {
            operations,
            keys,
            clients,
            values,
            lost,
            seed,
        });

        let begin = Instant::now();
        let (verdicts, steps) = register::check_within(&history, register::MAX_STEPS);
        let elapsed = begin.elapsed();
        let unknown = verdicts
            .values()
            .filter(|verdict| **verdict == register::Verdict::Unknown)
            .count();

        println!(
            "registers: {operations} operations, {keys} keys, {clients} clients, {values} values, {lost} lost: \
             {elapsed:.1?}, {steps} steps, {unknown} unknown"
        );
    }
}

fn time_transactions() {
    // Every hundredth transaction misses the last element of each list that it reads.
    let mut history = transactions::history(100_000, 10, 1, <[i64]>::to_vec);
    for action in history
        .iter_mut()
        .step_by(100)
        .flat_map(|transaction| &mut transaction.action)
    {
        if let Action::Read { result, .. } = action {
            result.pop();
        }
    }

    for model in [
        "strict-serializable",
        "snapshot-isolation",
        "consistent-view",
    ] {
        let Ok(model) = model.parse::<ConsistencyModel>() else {
            continue;
        };
        let begin = Instant::now();
        let report = check_lists(&history, &model).unwrap_or_default();
        let found = report.findings.len();
        let all = if report.is_complete { "all" } else { "not all" };
        println!(
            "lists: 1% old reads, {model}: {:.1?}, {found} findings, {all} groups searched",
            begin.elapsed()
        );
    }

    for (count, clients, model) in [
        (100_000, 10, "strict-serializable"),
        (100_000, 10, "snapshot-isolation"),
        (100_000, 50, "strict-serializable"),
        (200_000, 10, "strict-serializable"),
    ] {
        let Ok(model) = model.parse::<ConsistencyModel>() else {
            continue;
        };
        let print = |kind: &str, begin: Instant, report: Report| {
            println!(
                "{kind}: {count} transactions, {clients} clients, {model}: {:.1?}, {} dependencies, {} findings",
                begin.elapsed(),
                report.dependencies,
                report.findings.len()
            );
        };

        let lists = transactions::history(count, clients, 1, <[i64]>::to_vec);
        let begin = Instant::now();
        print(
            "lists",
            begin,
            check_lists(&lists, &model).unwrap_or_default(),
        );

        let registers = transactions::history(count, clients, 1, |list| list.last().copied());
        let begin = Instant::now();
        print(
            "registers",
            begin,
            check_registers(&registers, &model).unwrap_or_default(),
        );
    }
}

fn time_logs() {
    for (count, clients, scale) in [
        (100_000, 10, 1),
        (100_000, 10, 1_000_000_000),
        (200_000, 10, 1),
    ] {
        let history = logs::history(count, clients, scale, 1);
        let begin = Instant::now();
        let findings = log::check(&history).findings.len();
        let elapsed = begin.elapsed();
        println!(
            "logs: {count} operations, {clients} clients, offsets x {scale}: {elapsed:.1?}, {findings} findings"
        );
    }
}
