//! The node under test: a state machine in the simulator, or a program in virtual time.

use std::fmt;
use std::ops::ControlFlow;
use std::time::Duration;

use super::SubjectError;
use quipu_harness::cause::check_run;
use quipu_harness::check::Checked;
use quipu_harness::history::{Options, Plan, Run, SeqKv};
use quipu_harness::run::run;
#[cfg(not(target_family = "wasm"))]
use quipu_harness::world::lockstep::Program;
use quipu_harness::world::stepped::{Launcher, Simulated};
use quipu_harness::world::{MakeNode, VirtualWorld, World, network_config, seq_kv_model};
use quipu_maelstrom::ReplyShape;
use quipu_sim::{NetworkConfig, Probes, SimConfig};

/// A node under test.
#[derive(Clone)]
pub struct Subject {
    /// The name in reports.
    pub label: String,
    nodes: Nodes,
    /// The form of the node that plays scenes, if it differs.
    in_scenes: Option<Box<Self>>,
}

#[derive(Clone)]
enum Nodes {
    Simulated {
        make: MakeNode,
        error: fn() -> Option<String>,
        forget: fn(),
    },
    #[cfg(not(target_family = "wasm"))]
    Program(Program),
}

/// The parameters of a simulated cluster.
#[derive(Clone, Debug)]
pub struct Cluster {
    /// The number of nodes.
    pub node_count: u16,
    /// The network.
    pub network: NetworkConfig,
    /// The behaviour of `seq-kv`.
    pub seq_kv: SeqKv,
    /// The seed of the world.
    pub seed: u64,
    /// True if all messages are recorded.
    pub trace: bool,
}

impl fmt::Debug for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Subject")
            .field("label", &self.label)
            .finish_non_exhaustive()
    }
}

impl Subject {
    /// A node in the simulator.
    pub fn simulated(label: impl Into<String>, make: MakeNode) -> Self {
        Self::interpreted(label, make, || None, || ())
    }

    /// A node in the simulator that runs a learner's source in an interpreter. `error` returns the interpreter's first
    /// error in the current run, and `forget` clears it.
    pub fn interpreted(
        label: impl Into<String>,
        make: MakeNode,
        error: fn() -> Option<String>,
        forget: fn(),
    ) -> Self {
        Self {
            label: label.into(),
            in_scenes: None,
            nodes: Nodes::Simulated {
                make,
                error,
                forget,
            },
        }
    }

    /// A program in virtual time.
    #[cfg(not(target_family = "wasm"))]
    pub fn program(program: Program) -> Self {
        Self {
            label: "your node".into(),
            in_scenes: None,
            nodes: Nodes::Program(program),
        }
    }

    /// Lets another form of the node play the scenes. The checkers of a run need parsed replies, while a scene needs
    /// them as they were sent.
    #[must_use]
    pub fn with_scenes_by(self, other: Self) -> Self {
        Self {
            in_scenes: Some(Box::new(other)),
            ..self
        }
    }

    /// The form of the node that plays scenes.
    pub(super) fn for_scenes(&self) -> &Self {
        self.in_scenes.as_deref().unwrap_or(self)
    }

    /// The constructor of a node in the simulator. `None` for a program.
    pub(super) fn constructor(&self) -> Option<&MakeNode> {
        match &self.nodes {
            Nodes::Simulated { make, .. } => Some(make),
            #[cfg(not(target_family = "wasm"))]
            Nodes::Program(_) => None,
        }
    }

    /// The node in the form that the model checker steps.
    pub(super) fn launcher(&self) -> Box<dyn Launcher> {
        match &self.nodes {
            Nodes::Simulated {
                make,
                error,
                forget,
            } => {
                let (error, forget) = (*error, *forget);
                let take_error = move || {
                    let error = error();
                    forget();
                    error
                };
                Box::new(Simulated::interpreted(make.clone(), take_error))
            }
            #[cfg(not(target_family = "wasm"))]
            Nodes::Program(program) => Box::new(program.clone()),
        }
    }

    /// Returns `Break` if the interpreter has reported an error.
    pub(super) fn break_on_error(&self) -> ControlFlow<()> {
        match &self.nodes {
            Nodes::Simulated { error, .. } if error().is_some() => ControlFlow::Break(()),
            _ => ControlFlow::Continue(()),
        }
    }

    /// Clears the error of the last run, so that further runs are possible.
    pub(super) fn forget_error(&self) {
        match &self.nodes {
            Nodes::Simulated { forget, .. } => forget(),
            #[cfg(not(target_family = "wasm"))]
            Nodes::Program(_) => {}
        }
    }

    /// Runs a test with the world seed `seed`, and checks its history. With `trace`, the run records all messages.
    ///
    /// A program can fail with a correct history too: if it exceeds the limit on messages, or makes a mistake after
    /// which Maelstrom would ignore it.
    pub(super) fn run(
        &self,
        options: &Options,
        plan: &Plan,
        seed: u64,
        trace: bool,
    ) -> Result<(Run, Checked), SubjectError> {
        let (run, checked, _) = self.run_probed(options, plan, seed, trace, None)?;
        Ok((run, checked))
    }

    /// Like [`Self::run`]. With `read`, the shape of a read's reply, it also probes the nodes of a traced run.
    pub(super) fn run_probed(
        &self,
        options: &Options,
        plan: &Plan,
        seed: u64,
        trace: bool,
        read: Option<ReplyShape>,
    ) -> Result<(Run, Checked, Probes), SubjectError> {
        let network = network_config(options, Duration::from_secs_f64(options.hop / 1000.0));
        let cluster = Cluster {
            node_count: options.node_count,
            network,
            seq_kv: options.seq_kv,
            seed,
            trace,
        };
        let (run, probes) = self.with_world(cluster, |world| {
            if let Some(shape) = read {
                world.start_probing(shape);
            }
            let run = run(options, plan, world, &mut |_| self.break_on_error());
            (run, world.take_probes())
        })?;
        let run = run.map_err(|error| SubjectError::Setup(Box::new(error)))?;

        let mut checked = check_run(options, &run);
        // The simulator's only mistake is a late reply, which does not change a verdict.
        if self.constructor().is_none() {
            checked.apply_mistakes(&run.mistakes);
        }
        Ok((run, checked, probes))
    }

    /// Starts a cluster of this node, and passes it to `body`. Fails if the node does not start or cannot be simulated,
    /// or if its interpreter has reported an error by the end.
    pub(super) fn with_world<T>(
        &self,
        cluster: Cluster,
        body: impl FnOnce(&mut dyn World) -> T,
    ) -> Result<T, SubjectError> {
        match &self.nodes {
            Nodes::Simulated { make, error, .. } => {
                let Cluster {
                    node_count: nodes,
                    network,
                    seq_kv,
                    seed,
                    trace,
                } = cluster;
                let seq_kv = seq_kv_model(seq_kv);
                let config = SimConfig {
                    nodes,
                    network,
                    seq_kv,
                    trace,
                    ..SimConfig::default()
                };
                let result = body(&mut VirtualWorld::with_config(config, seed, make));
                error().map_or(Ok(result), |error| Err(SubjectError::Interpreter(error)))
            }
            #[cfg(not(target_family = "wasm"))]
            Nodes::Program(program) => in_lock_step(program, cluster, body),
        }
    }
}

/// Starts a cluster of processes in virtual time, and passes it to `body`.
#[cfg(not(target_family = "wasm"))]
fn in_lock_step<T>(
    program: &Program,
    cluster: Cluster,
    body: impl FnOnce(&mut dyn World) -> T,
) -> Result<T, SubjectError> {
    use std::sync::Arc;

    use quipu_harness::run::program::scratch_directory;
    use quipu_harness::world::lockstep::{self, EscapeSlot};
    use quipu_harness::world::process::{NodeNames, ProcessConfig};

    let scratch = scratch_directory(&std::env::temp_dir())
        .map_err(|error| SubjectError::TempDir(Arc::new(error)))?;
    let config = ProcessConfig {
        launch: program.clone(),
        node_count: cluster.node_count,
        names: NodeNames::default(),
        network: cluster.network,
        seq_kv: seq_kv_model(cluster.seq_kv),
        seed: cluster.seed,
        logs: scratch.path().to_owned(),
        directories: scratch.path().join("files"),
        init_within: Duration::from_secs(10),
        trace: cluster.trace,
        like_maelstrom: false,
        echo_stderr: false,
    };

    let escape = EscapeSlot::default();
    let result = lockstep::start(config, &escape).map(|mut world| body(&mut world));
    // An escape is an action of the program that cannot be simulated. Any other error is only its consequence.
    match escape.get() {
        Some(escape) => Err(SubjectError::Escape(Box::new(escape.clone()))),
        None => result.map_err(|error| SubjectError::Start(Arc::new(error))),
    }
}
