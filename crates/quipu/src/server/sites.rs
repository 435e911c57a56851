//! `quipu members`, `quipu forget`, `quipu move` and `quipu drain`.

use std::io::{IsTerminal, stdout};
use std::process::ExitCode;

use clap::{Arg, Args};
use quipu_admin::sites::{Election, Member, Membership, RangeMoved, drain, forget, move_range};
use quipu_server::ServerUrl;
use serde_json::{Value, json};

use super::connection::{AccessFlags, RedactingParser};
use crate::exit::Exit;
use crate::terminal::{ProgressLine, print_line};

/// List the sites (replicas) of a cluster.
///
/// A site is a replica that accepts writes. Each line has a site's name, its address, and whether --server is connected
/// to it. With an elected home, it also has the site's role: leader, voter, witness or non-voter. Problems of
/// the home follow.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  quipu members --server 10.0.0.1:6379
  quipu members --json | jq -r '.elections[].leader'")]
pub struct MembersCommand {
    /// Print the members, the elections and the problems as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    server: AccessFlags,
}

/// Remove a site (replica) from the cluster.
///
/// Stop the site first. The command waits up to ten seconds for its link to end. The other sites then stop retaining
/// their write-ahead log for it.
///
/// Keep the site's data directory: it may hold writes that no other site has. If the site starts again with that
/// directory within 30 days, it rejoins the cluster with these writes.
///
/// The removal of a voter of an elected home needs a majority of the voters. The command waits for that.
#[derive(Args, Debug)]
pub struct ForgetCommand {
    /// Name of the site to remove
    site: String,
    /// Remove the site although --server reaches no majority; never do that on both sides of a partition
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    server: AccessFlags,
}

/// Move a range (shard) to another server.
///
/// A range is a shard of hash slots. The cluster must run with --ranges and --shared-log. Clients are served during the
/// move. A process stops when it has given up its last range.
///
/// The command first checks the majority of voters, and the memory and disk of the target. A refusal changes nothing.
#[derive(Args, Debug)]
pub struct MoveCommand {
    /// Number of the range
    range: u16,
    /// Server that receives the range; --server is the one that holds it now
    #[arg(long, value_name = "ADDRESS", value_parser = RedactingParser::<ServerUrl>::new())]
    to: ServerUrl,
    /// Skip the checks of the target's memory and disk; it may then evict keys or refuse writes
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    server: AccessFlags,
}

/// Move all ranges away from a machine, and remove it.
///
/// Each range (a shard of hash slots) goes to the process with the fewest ranges, on a machine that lacks it. Clients
/// are served meanwhile. The machine then leaves the cluster, and stops with exit code 0. After an interruption, run the
/// command again.
///
/// The command first checks the majority of voters, and the memory and disk of the targets. A refusal changes nothing.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  # Remove a machine
  quipu drain --server 10.0.0.3:6379
  # Replace it with another one
  quipu drain --server 10.0.0.3:6379 --to 10.0.0.9:6379")]
#[command(mut_arg("server", require_machine))]
pub struct DrainCommand {
    /// Machine that receives the ranges; can be repeated [default: all others in its region]
    #[arg(long, value_name = "ADDRESS", value_parser = RedactingParser::<ServerUrl>::new())]
    to: Vec<ServerUrl>,

    /// Skip the checks of the target's memory and disk; it may then evict keys or refuse writes
    #[arg(long)]
    force: bool,

    /// Print the moves as JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    server: AccessFlags,
}

/// Adapts `--server` to a drain, where a default could remove the wrong machine.
fn require_machine(server: Arg) -> Arg {
    server
        .default_value(None)
        .required(true)
        .help("Machine to remove: the HOST:PORT or URL of one of its processes")
}

impl MembersCommand {
    pub(crate) fn run(&self) -> Result<ExitCode, Exit> {
        let membership = Membership::fetch(&self.server.access())?;
        if self.json {
            print_line(membership_json(&membership).to_string());
        } else {
            print_membership(&membership);
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn print_membership(membership: &Membership) {
    let rows: Vec<_> = membership.members.iter().map(columns_of).collect();
    // Scripts split the lines at two spaces, so only a terminal gets padding.
    let widths = if stdout().is_terminal() {
        column_widths(&rows)
    } else {
        [0; 4]
    };
    for row in rows {
        print_line(format_row(row, widths));
    }

    membership
        .elections
        .iter()
        .map(Election::text)
        .for_each(print_line);

    if membership.is_read_replica {
        print_line("this server is a read-only replica that follows the shared log of these sites");
    }
    for site in &membership.outdated {
        print_line(format!(
            "{site} keeps the older format: it runs an older Quipu, or is not linked"
        ));
    }
    membership.problems.iter().for_each(print_line);
}

fn columns_of(member: &Member) -> [&str; 4] {
    [
        &member.name,
        &member.address,
        &member.state,
        member.role.unwrap_or_default(),
    ]
}

fn column_widths(rows: &[[&str; 4]]) -> [usize; 4] {
    std::array::from_fn(|column| {
        let widths = rows.iter().map(|row| row[column].chars().count());
        widths.max().unwrap_or(0)
    })
}

fn format_row(row: [&str; 4], widths: [usize; 4]) -> String {
    let cells = row.into_iter().zip(widths);
    let cells: Vec<_> = cells
        .map(|(cell, width)| format!("{cell:width$}"))
        .collect();
    cells.join("  ").trim_end().to_owned()
}

fn membership_json(membership: &Membership) -> Value {
    let members = membership.members.iter().map(|member| {
        let Member {
            name,
            address,
            state,
            role,
        } = member;
        json!({ "name": name, "address": address, "state": state, "role": role })
    });
    json!({
        "members": members.collect::<Vec<_>>(),
        "elections": membership.elections.iter().map(Election::json).collect::<Vec<_>>(),
        "format_kept_for": membership.outdated,
        "problems": membership.problems,
    })
}

impl ForgetCommand {
    pub(crate) fn run(&self) -> Result<ExitCode, Exit> {
        let site = &self.site;
        let mut line = ProgressLine::new();
        let is_suspended = forget(&self.server.access(), site, self.force, &mut |text| {
            line.update(|| text);
        })?;
        line.finish();

        print_line(format!("{site} was removed from the cluster"));
        if is_suspended {
            print_line(
                "fewer than three voters remain: the home is fixed until there is a third site or a witness",
            );
        }
        Ok(ExitCode::SUCCESS)
    }
}

impl MoveCommand {
    pub(crate) fn run(&self) -> Result<ExitCode, Exit> {
        let from = self.server.access();
        let to = from.with_url(&self.to);
        let mut line = ProgressLine::new();
        let moved = move_range(self.range, &from, &to, self.force, &mut |text| {
            line.update(|| text);
        })?;
        line.finish();

        print_move(&moved);
        if moved.has_stopped {
            print_line(format!(
                "{} had no other range, and has stopped",
                from.address()
            ));
        }
        Ok(ExitCode::SUCCESS)
    }
}

impl DrainCommand {
    pub(crate) fn run(&self) -> Result<ExitCode, Exit> {
        let machine = self.server.access();
        let targets: Vec<_> = self.to.iter().map(|url| machine.with_url(url)).collect();

        let mut moves = Vec::new();
        let mut line = ProgressLine::new();
        let result = drain(
            &machine,
            &targets,
            self.force,
            &mut |text| line.update(|| text),
            &mut |moved| moves.push(moved),
        );
        line.finish();

        if self.json {
            let describe = |moved: &RangeMoved| json!({ "range": moved.range, "to": moved.to, "lost_copy": moved.has_lost_copy });
            let moves: Vec<_> = moves.iter().map(describe).collect();
            print_line(json!({ "moves": moves, "drained": result.is_ok() }).to_string());
            result?;
        } else {
            moves.iter().for_each(print_move);
            result?;
            print_line(format!(
                "{} has left the cluster, and has stopped",
                machine.address()
            ));
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn print_move(moved: &RangeMoved) {
    print_line(format!("{} holds range {}", moved.to, moved.range));
    if moved.has_lost_copy {
        print_line("it was a holder before, so the range has one copy less");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_columns_of_the_members_are_aligned() {
        let rows = [
            ["zürich", "a:1", "this site", "voter"],
            ["oslo", "b:7003", "linked", "leader"],
        ];
        assert_eq!(
            rows.map(|row| format_row(row, column_widths(&rows))),
            [
                "zürich  a:1     this site  voter",
                "oslo    b:7003  linked     leader"
            ]
        );
    }
}
