//! Tasks: the commands that a home runs for a client of any site.

use quipu_store::{CommandSpec, Mode};
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

/// The command that [`Task::ask_for_reads`] appends. No client can call it.
const LIST_READS: &[u8] = b"QUIPU.READS";

/// Commands that a home runs together: a transaction, or a part of a pipeline.
///
/// The result of a pipeline is the replies of its commands, one after the other.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Task {
    /// The key that routes the task: its home runs the commands.
    pub key: ByteBuf,
    /// The database of the client.
    pub database: usize,
    /// The commands, each with its name and arguments. A task without commands cancels its request.
    pub commands: Vec<Vec<ByteBuf>>,
    /// `None` for a pipeline. For a transaction, the stored names of the watched keys, each with the
    /// [digest](crate::Site::watch_digest) that it must still have.
    pub watched: Option<Vec<(ByteBuf, [u8; 20])>>,
    /// The client's ACL user, if the home must check its permissions. Otherwise empty.
    pub user: String,
}

impl Task {
    /// The error for a task for which a site has no [room](crate::Site::has_room_for).
    pub const NO_ROOM: &str = "OOM too many bytes of commands wait for their home or for an element: the command has not run";

    /// Returns the keys on which the task blocks, or nothing if it is not a blocking call.
    pub fn sources(&self) -> Vec<&[u8]> {
        let args = self.arguments();
        self.blocking_command()
            .map(|command| command.sources(&args).map(|at| args[at]).collect())
            .unwrap_or_default()
    }

    /// Appends a final command that makes the home list the [undeclared reads](crate::Site::undeclared_reads) of the
    /// task's scripts. No command may follow.
    pub fn ask_for_reads(&mut self) {
        self.commands.push(vec![ByteBuf::from(LIST_READS)]);
    }

    /// Returns true after [`Self::ask_for_reads`].
    pub fn asks_for_reads(&self) -> bool {
        self.commands.last().is_some_and(|args| is_list_reads(args))
    }

    /// Returns the command if the task is a single call that blocks while its keys are empty, such as `BLPOP`.
    pub(crate) fn blocking_command(&self) -> Option<&'static CommandSpec> {
        let command = self.blockable_command()?;
        command.waits(&self.arguments()).then_some(command)
    }

    /// Returns true if the task is a single command that can block and needs no decision of the home, such as `XREAD`,
    /// even without `BLOCK`.
    pub(crate) fn blocks_locally(&self) -> bool {
        self.blockable_command()
            .is_some_and(|command| !command.pops_when_ready())
    }

    /// Returns the weakest mode in which a blocking task runs at the home, or `None` if the task does not block.
    pub(crate) fn min_home_mode(&self) -> Option<Mode> {
        let command = self.blocking_command()?;
        Some(if command.pops_when_ready() {
            Mode::Decisions
        } else {
            Mode::Strong
        })
    }

    /// Returns the number of units that the task takes from a bounded counter, if that is its only command and the task
    /// is not a transaction.
    pub(crate) fn units(&self) -> Option<i64> {
        self.blockable_command()?.units(&self.arguments())
    }

    /// Returns true if the task may pop elements or take units that can be put back. That excludes a transaction of
    /// several commands, because its other commands may depend on the pop. Units count only outside a transaction. A
    /// script that may write counts as a pop.
    pub(crate) fn can_put_back(&self) -> bool {
        let takes = |args: &Vec<ByteBuf>| {
            CommandSpec::find(args)
                .is_some_and(|command| command.hands_out(&arg_slices(&args[1..])))
        };
        (self.watched.is_none() || self.commands.len() == 1)
            && (self.units().is_some() || self.commands.iter().any(takes))
    }

    /// Returns the arguments of the first command, without its name.
    pub(crate) fn arguments(&self) -> Vec<&[u8]> {
        self.commands
            .first()
            .map(|args| arg_slices(&args[1..]))
            .unwrap_or_default()
    }

    /// Returns the approximate memory of the task, in bytes.
    pub(crate) fn size(&self) -> usize {
        let args = self
            .commands
            .iter()
            .flatten()
            .chain(self.watched.iter().flatten().map(|(name, _)| name));
        let arg_bytes: usize = args.map(|arg| size_of::<ByteBuf>() + arg.len()).sum();
        size_of::<Self>() + self.key.len() + arg_bytes
    }

    /// Returns the only command, if some calls of it block. This call may not, as `XREAD` without `BLOCK`. A
    /// transaction never blocks.
    fn blockable_command(&self) -> Option<&'static CommandSpec> {
        #[cfg(test)]
        crate::testing::count_work();
        let [args] = &self.commands[..] else {
            return None;
        };
        CommandSpec::find(args).filter(|command| command.can_wait() && self.watched.is_none())
    }
}

/// Returns true for the command that [`Task::ask_for_reads`] adds.
pub(crate) fn is_list_reads(args: &[ByteBuf]) -> bool {
    matches!(args, [name] if name[..] == *LIST_READS)
}

pub(crate) fn arg_slices(args: &[ByteBuf]) -> Vec<&[u8]> {
    args.iter().map(|arg| &arg[..]).collect()
}

/// Returns true if a command begins a batch of an outbox, as `QUIPU.FROM` does: its result decides whether the rest of
/// the transaction runs, because the batch may have run before.
pub fn begins_batch(args: &[&[u8]]) -> bool {
    CommandSpec::find(args).is_some_and(|command| command.begins_batch(&args[1..]))
}
