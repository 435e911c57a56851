//! Flags: the value follows from the commands *in force*, those that no later command had seen.

use quipu_crdt::{Causal, DwFlag, EwFlag, OrMap, Writer};

use crate::kind::{Args, Command, unknown};
use crate::store::Store;

impl Store for EwFlag {
    type View = bool;

    fn commands() -> Vec<Command> {
        Command::all("enable, disable")
    }

    fn perform(&mut self, writer: &mut Writer<'_>, args: Args) -> Option<Self> {
        match args[0] {
            "enable" => self.enable(writer).ok(),
            "disable" => Some(self.disable(writer)),
            _ => unknown(args),
        }
    }

    fn view(&self) -> bool {
        self.value()
    }

    fn undoes(_: Args, _: Args) -> bool {
        true
    }

    /// On if there is an enable. A disable leaves nothing behind.
    fn expected_view(in_force: &[Args]) -> Option<bool> {
        in_force
            .iter()
            .any(|args| args[0] == "enable")
            .then_some(true)
    }
}

impl Store for DwFlag {
    type View = bool;

    fn commands() -> Vec<Command> {
        Command::all("disable, enable")
    }

    fn perform(&mut self, writer: &mut Writer<'_>, args: Args) -> Option<Self> {
        match args[0] {
            "enable" => self.enable(writer).ok(),
            "disable" => self.disable(writer).ok(),
            _ => unknown(args),
        }
    }

    fn view(&self) -> bool {
        self.value()
    }

    fn undoes(_: Args, _: Args) -> bool {
        true
    }

    /// On if all are enables.
    fn expected_view(in_force: &[Args]) -> Option<bool> {
        (!in_force.is_empty()).then(|| in_force.iter().all(|args| args[0] == "enable"))
    }
}

tests!(ew_flag: Causal<EwFlag>, script "ew-flag"; compare);
tests!(dw_flag: Causal<DwFlag>, script "dw-flag"; compare);
tests!(map_of_ew_flags: Causal<OrMap<String, EwFlag>>);
tests!(map_of_dw_flags: Causal<OrMap<String, DwFlag>>);
