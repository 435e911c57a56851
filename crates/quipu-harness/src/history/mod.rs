//! The parts of a test: its options, the operations of its clients, faults, mistakes, and the record of the run.

mod action;
mod bodies;
mod challenge;
mod cpu;
mod error;
pub mod fault_window;
mod import;
mod mistake;
mod operation;
mod options;
mod repetition;
mod run;
mod scripted_fault;
mod short_run;
mod stderr;
mod topology;
mod workload;

pub use action::Action;
pub use bodies::Bodies;
pub use challenge::{Challenge, ExtraRun};
pub use cpu::{CpuSample, CpuUse};
pub use error::{ReplyError, SetupError, SetupErrorKind};
pub use import::{Import, ImportedFault, ImportedFaultKind};
pub use mistake::{Mistake, MistakeKind, StderrTail};
pub use operation::{
    Answer, CLIENT_TIMEOUT, HistoryEvent, NEMESIS, Operation, Outcome, events, write_history,
};
pub(crate) use operation::{INTERRUPTED, UNKNOWN_TYPE};
pub(crate) use options::named;
pub use options::{
    Concurrency, Delivery, LatencyDistribution, Named, NemesisKind, OptionError, OptionErrorKind,
    Options, ParseConcurrencyError, SeqKv, UnknownName,
};
pub use repetition::RepeatedRun;
pub use run::{Phase, Plan, Progress, Run, Script, ScriptedOperation, TimedFault};
pub(crate) use run::{first_client, per_operation};
pub use scripted_fault::{ParseFaultError, ScriptedFault};
pub use short_run::ShortRun;
pub(crate) use short_run::{Place, places};
pub use stderr::StepStderr;
pub use topology::Topology;
pub use workload::{ConsistencyModels, Workload};
