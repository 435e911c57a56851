//! Checks the declared fault model of each built-in node in both directions, and the manual's table of them.
//!
//! `QUIPU_MANUAL=write` rewrites the table. `QUIPU_TIMES=30` runs 30 times as many seeds with all tolerated faults.

use std::path::Path;
use std::sync::Arc;

use quipu::build_node;
use quipu_harness::history::{LatencyDistribution, NemesisKind, Options, Plan, SeqKv};
use quipu_harness::run::{simulate, world_seed};
use quipu_harness::workload::is_unavailability;
use quipu_harness::world::MakeNode;
use quipu_node::nodes::{BuiltIn, FaultKind, FaultModel, Fence, Settings, Storage};

/// The number of seeds within which a declared failure must appear.
const MAX_SEEDS: u64 = 1000;

/// A node with settings.
struct Variant {
    /// The arguments of `--node`.
    label: String,
    node: BuiltIn,
    settings: Settings,
    model: FaultModel,
}

/// Each node with its default settings, and with each flag that changes its fault model.
fn variants() -> Vec<Variant> {
    let default = Settings::default;
    let flags = [
        ("", default()),
        (
            " --durable",
            Settings {
                durable: true,
                ..default()
            },
        ),
        (
            " --fence fresh",
            Settings {
                fence: Fence::Fresh,
                ..default()
            },
        ),
    ];

    let mut variants = Vec::new();
    for node in BuiltIn::ALL {
        for (flag, settings) in &flags {
            let model = node.fault_model(settings);
            if flag.is_empty() || model != node.fault_model(&default()) {
                variants.push(Variant {
                    label: format!("{node}{flag}"),
                    node,
                    settings: settings.clone(),
                    model: model.expect("no safeguard is left out"),
                });
            }
        }
    }
    variants
}

impl Variant {
    /// Runs each of the node's workloads with the faults, and describes the first wrong answer.
    fn wrong_answer(&self, faults: &[FaultKind], seed: u64) -> Option<String> {
        let (node, settings) = (self.node, self.settings.clone());
        let make: MakeNode = Arc::new(move || build_node(node, &settings));

        self.node.serves().iter().find_map(|workload| {
            let mut options = Options {
                workload: workload.parse().expect("a workload"),
                node_count: 3,
                concurrency: 6,
                rate: 20.0,
                time_limit: 10,
                nemesis_interval: 3.0,
                strict: true,
                thorough: true,
                seed,
                ..Options::default()
            };
            if let Some(model) = self.node.consistency_model() {
                options.consistency_models = model.parse().expect("a model");
            }
            for fault in faults {
                inject(&mut options, *fault);
            }

            let (_, checked) =
                simulate(&options, &Plan::Random, world_seed(seed), &make, false).expect("it runs");
            // Only faults excuse missing answers.
            let is_excused = |kind| is_unavailability(kind) && !faults.is_empty();
            let kind = checked.kinds.iter().find(|kind| !is_excused(kind))?;
            Some(format!(
                "{}, {workload}, {faults:?}, seed {seed}: {kind}",
                self.label
            ))
        })
    }

    /// The variant's cells in the manual after its name: its storage and its failures.
    fn cells(&self) -> String {
        let storage = match self.node.storage(&self.settings) {
            Storage::Stateless => "none",
            Storage::Service => "service",
            Storage::Memory => "memory",
            Storage::Disk => "disk",
            other => panic!("{other:?} has no name"),
        };

        let failures = match &self.model {
            FaultModel::Broken(how) => format!("**without faults**: {how}"),
            FaultModel::AllExcept(faults) if faults.is_empty() => "never".to_owned(),
            FaultModel::AllExcept(faults) => {
                let groups = faults.chunk_by(|a, b| a.1 == b.1).map(|group| {
                    let names: Vec<_> = group.iter().map(|(fault, _)| fault.name()).collect();
                    format!("**{}**: {}", names.join(", "), group[0].1)
                });
                groups.collect::<Vec<_>>().join("; ")
            }
            other => panic!("{other:?} has no description"),
        };
        format!("{storage} | {failures}")
    }
}

fn inject(options: &mut Options, fault: FaultKind) {
    match fault {
        FaultKind::Partition => options.nemesis.push(NemesisKind::Partition),
        FaultKind::StorePartition => options.nemesis.push(NemesisKind::StorePartition),
        FaultKind::Kill => options.nemesis.push(NemesisKind::Kill),
        FaultKind::Pause => options.nemesis.push(NemesisKind::Pause),
        FaultKind::Delay => {
            options.nemesis.push(NemesisKind::Slow);
            // Long delays cause timeouts, and short ones leave time for more operations.
            (options.latency, options.time_limit) = if options.seed.is_multiple_of(2) {
                (10, 10)
            } else {
                (100, 30)
            };
            options.latency_dist = LatencyDistribution::Exponential;
        }
        FaultKind::Loss => options.loss = 0.02,
        FaultKind::Duplicate => options.duplicate = 0.3,
        FaultKind::Adversary => options.seq_kv = SeqKv::Adversary,
        other => panic!("{other:?} cannot be injected"),
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn no_node_is_wrong_under_the_faults_that_it_tolerates() {
    let times: u64 = std::env::var("QUIPU_TIMES").map_or(1, |text| text.parse().unwrap());
    let mut wrong = Vec::new();
    for variant in variants() {
        let FaultModel::AllExcept(exceptions) = &variant.model else {
            continue;
        };
        let mut tolerated = FaultKind::ALL.to_vec();
        tolerated.retain(|fault| exceptions.iter().all(|(exception, _)| exception != fault));

        wrong.extend(variant.wrong_answer(&[], 0));
        for alone in tolerated.chunks(1) {
            wrong.extend(variant.wrong_answer(alone, 1));
        }
        wrong.extend((0..4 * times).find_map(|seed| variant.wrong_answer(&tolerated, seed)));
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
#[ignore = "slow: many seeds"]
fn every_declared_failure_happens() {
    let mut unseen = Vec::new();
    for variant in variants() {
        let cases = match &variant.model {
            FaultModel::AllExcept(faults) => faults.iter().map(|(fault, _)| vec![*fault]).collect(),
            _ => vec![Vec::new()],
        };
        for faults in cases {
            if (0..MAX_SEEDS).all(|seed| variant.wrong_answer(&faults, seed).is_none()) {
                unseen.push(format!("{} with {faults:?}", variant.label));
            }
        }
    }
    assert!(unseen.is_empty(), "right in {MAX_SEEDS} seeds: {unseen:#?}");
}

#[test]
fn the_manual_lists_the_declarations() {
    const HEAD: &str = "| node | state | wrong |\n|---|---|---|\n";

    // Nodes with equal cells share a row.
    let mut rows: Vec<(Vec<String>, String)> = Vec::new();
    for variant in variants() {
        let name = match variant.node.consistency_model() {
            Some(model) => format!("`{}` (as `{model}`)", variant.label),
            None => format!("`{}`", variant.label),
        };
        let cells = variant.cells();
        match rows.iter_mut().find(|(_, known)| *known == cells) {
            Some((names, _)) => names.push(name),
            None => rows.push((vec![name], cells)),
        }
    }
    rows.sort_by_key(|(_, cells)| (cells.contains("without faults"), !cells.ends_with("never")));
    let lines = rows
        .iter()
        .map(|(names, cells)| format!("| {} | {cells} |", names.join(", ")));
    let table = lines.collect::<Vec<_>>().join("\n");

    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../quipu-node/src/nodes/README.md");
    let manual = std::fs::read_to_string(&path).unwrap();
    let (before, rest) = manual.split_once(HEAD).expect("the manual has the table");
    let (listed, after) = rest.split_once("\n\n").expect("text follows the table");

    if std::env::var("QUIPU_MANUAL").is_ok_and(|mode| mode == "write") {
        std::fs::write(path, format!("{before}{HEAD}{table}\n\n{after}")).unwrap();
    } else {
        assert_eq!(listed, table, "update the manual with QUIPU_MANUAL=write");
    }
}
