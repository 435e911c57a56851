//! The cost of every command with small and with large data, at the site that runs it and at one that applies its
//! changes.
//!
//! The test runs itself under Valgrind's Callgrind, which counts executed instructions. The counts do not depend on
//! the load of the machine, and include every loop, copy and allocation, so new code needs no counters.
//! `cost/cases.txt` has the commands.

#![expect(clippy::unwrap_used, reason = "a test that cannot continue has failed")]

mod sites;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use quipu_store::COMMANDS;
use sites::{Sites, Work};

/// The numbers of elements in most keys, and of keys. Both are multiples of 64, the capacity of a chunk of a list.
const SIZES: [usize; 2] = [576, 5184];

/// The factor by which the keys `m:*` for linear commands are smaller than the others. This saves time.
const SHORTER: usize = 8;

/// The environment variable that is set in the process under Callgrind. It holds the size to run with.
const SIZE: &str = "QUIPU_COST_SIZE";

const TEST: &str = "cost::no_command_costs_more_than_redis_documents";

const MEASURED: &str = concat!(module_path!(), "::measured");

/// The growth of a command's cost with its data.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Growth {
    /// At most logarithmic.
    Flat,
    /// Linear, as Redis documents.
    Linear,
    /// Linear, unlike in Redis. The manual must say so.
    Exception,
}

impl Growth {
    /// Returns true if the instruction counts at the small and the large size are consistent with this growth.
    const fn allows(self, (small, large): (usize, usize)) -> bool {
        match self {
            // Half of `small` allows for a logarithm. One instruction for each further element is less than any
            // linear scan takes.
            Self::Flat => large < small + small / 2 + SIZES[1] - SIZES[0],
            Self::Linear | Self::Exception => large <= 2 * small * SIZES[1] / SIZES[0],
        }
    }
}

/// A measured command, and the steps that prepare each of its runs.
struct Case<'a> {
    growth: Growth,
    steps: Vec<&'a str>,
    line: &'a str,
}

impl<'a> Case<'a> {
    /// Parses the cases in `cases.txt`.
    fn all(text: &'a str) -> Vec<Self> {
        let cases = text
            .lines()
            .filter(|line| !line.is_empty() && !line.starts_with(['#', '+']))
            .map(|line| {
                let (growth, steps) = match line.split_at(2) {
                    ("1 ", steps) => (Growth::Flat, steps),
                    ("N ", steps) => (Growth::Linear, steps),
                    ("! ", steps) => (Growth::Exception, steps),
                    _ => panic!("no growth in {line}"),
                };
                let mut steps: Vec<_> = steps.split(" ; ").collect();
                Self {
                    growth,
                    line: steps.pop().unwrap(),
                    steps,
                }
            });
        cases.collect()
    }

    fn name(&self) -> String {
        self.line.split(' ').next().unwrap().to_lowercase()
    }

    /// Returns the number of runs. Only the cheapest is used, because one run may pay for the growth of an
    /// allocation or an index.
    fn runs(&self) -> usize {
        if self.growth == Growth::Flat { 3 } else { 1 }
    }
}

#[test]
#[ignore = "needs valgrind"]
fn no_command_costs_more_than_redis_documents() {
    let text = read("tests/integration/cost/cases.txt");
    let cases = Case::all(&text);
    if let Ok(size) = std::env::var(SIZE) {
        return run_cases(&text, &cases, size.parse().unwrap());
    }

    let names = |growths: &[Growth]| -> BTreeSet<String> {
        cases
            .iter()
            .filter(|case| growths.contains(&case.growth))
            .map(Case::name)
            .collect()
    };
    let known = names(&[Growth::Flat, Growth::Linear, Growth::Exception]);
    let missing: Vec<_> = COMMANDS
        .iter()
        .map(|command| command.name)
        .filter(|name| !name.contains('|') && !known.contains(*name))
        .collect();
    assert!(missing.is_empty(), "add {missing:?} to cost/cases.txt");
    assert_eq!(
        names(&[Growth::Exception]),
        exceptions_in_manual(),
        "the exceptions here and in the manual"
    );

    let expected: usize = cases.iter().map(|case| 2 * case.runs()).sum();
    let [small, large] = SIZES
        .map(|size| start(size, expected))
        .map(|(child, path)| counts(child, &path));
    assert_eq!(
        [small.len(), large.len()],
        [expected; 2],
        "the number of measurements"
    );

    let mut from = 0;
    let mut failures = Vec::new();
    for case in &cases {
        let min = |counts: &[usize], site: usize| {
            (0..case.runs())
                .map(|run| counts[from + 2 * run + site])
                .min()
                .unwrap()
        };
        let counts = [0, 1].map(|site| (min(&small, site), min(&large, site)));
        let report = format!(
            "{}: {:?} instructions, and {:?} at the other site",
            case.line, counts[0], counts[1]
        );
        println!("{report}");

        if !counts.iter().all(|counts| case.growth.allows(*counts)) {
            failures.push(format!("grows too fast: {report}"));
        }
        // This also shows that the measurement detects a linear scan.
        if case.growth == Growth::Exception
            && counts.iter().all(|counts| Growth::Flat.allows(*counts))
        {
            failures.push(format!("is not an exception: {report}"));
        }
        from += 2 * case.runs();
    }
    assert!(
        failures.is_empty(),
        "with {SIZES:?} elements:\n{}",
        failures.join("\n")
    );
}

fn read(path: &str) -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).unwrap()
}

/// Returns the commands in the first column of the manual's table.
fn exceptions_in_manual() -> BTreeSet<String> {
    let page = read("../../docs/reference/compatibility.md");
    let section = page
        .lines()
        .skip_while(|line| *line != "### Time complexity")
        .skip(1);
    let rows = section
        .take_while(|line| !line.starts_with('#'))
        .filter_map(|line| line.strip_prefix("| `"));
    let commands = rows.flat_map(|row| row.split('`').next().unwrap().split(' '));
    commands.map(str::to_lowercase).collect()
}

/// Starts this test under Callgrind, for `count` measurements. Returns the process and the path of its profile.
fn start(size: usize, count: usize) -> (Child, PathBuf) {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("cost-{size}.callgrind"));
    let child = Command::new("valgrind")
        .args([
            "--tool=callgrind",
            "--quiet",
            "--instr-atstart=no",
            "--compress-strings=no",
        ])
        .arg(format!("--separate-recs{count}={MEASURED}"))
        .arg(format!("--callgrind-out-file={}", path.display()))
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", TEST, "--ignored", "--nocapture"])
        .env(SIZE, size.to_string())
        .stdout(Stdio::null())
        .spawn();
    (child.expect("this test needs `valgrind`"), path)
}

/// Waits for the process, and returns the number of instructions of each measurement.
fn counts(mut child: Child, path: &Path) -> Vec<usize> {
    let status = child.wait().unwrap();
    assert!(status.success(), "the commands ended with {status}");
    let profile = std::fs::read_to_string(path).unwrap();

    let mut counts = BTreeMap::new();
    // A function is listed as `fn=name'depth`. Each of its calls has three lines: `cfn=name`, `calls=number`, and
    // `line cost`.
    for function in profile
        .split("\nfn=")
        .filter_map(|function| function.strip_prefix(MEASURED))
    {
        let depth: usize = function
            .lines()
            .next()
            .unwrap()
            .trim_start_matches('\'')
            .parse()
            .unwrap_or(1);
        for call in function
            .split("\ncfn=")
            .skip(1)
            .filter(|call| !call.starts_with(MEASURED))
        {
            let (_, cost) = call.lines().nth(2).unwrap().split_once(' ').unwrap();
            *counts.entry(depth).or_default() += cost.parse::<usize>().unwrap();
        }
    }
    counts.into_values().collect()
}

/// Creates the data and runs all cases with one size. This is the part that runs under Callgrind.
fn run_cases(text: &str, cases: &[Case<'_>], size: usize) {
    let mut sites = Sites::new(size, size / SHORTER);
    for step in text.lines().filter_map(|line| line.strip_prefix("+ ")) {
        sites.step(step, 0);
    }

    // Valgrind runs several times faster until it counts. It sees the request only while this process is running.
    let pid = format!("--pid={}", std::process::id());
    let mut request = Command::new("vgdb");
    request
        .args([
            &pid,
            "--max-invoke-ms=0",
            "--cmd-time-out=60",
            "instrumentation",
            "on",
        ])
        .stderr(Stdio::null());
    let mut request = request.spawn().unwrap();
    while request.try_wait().unwrap().is_none() {
        std::thread::yield_now();
    }
    assert!(
        request.wait().unwrap().success(),
        "vgdb did not reach Valgrind"
    );

    let mut depths = 0..;
    for case in cases {
        let changes = (0..case.runs()).map(|run| {
            for step in &case.steps {
                sites.step(step, run);
            }
            sites.measure(case.line, run, &mut |work| {
                measured(depths.next().unwrap(), work);
            })
        });
        let changes: Vec<bool> = changes.collect();
        assert!(
            changes.iter().all(|one| *one == changes[0]),
            "only some runs change something: {}",
            case.line
        );
    }
}

/// Runs `work` at a depth of recursion. Callgrind counts each depth separately, which is much faster than a profile
/// for each call.
#[inline(never)]
fn measured(depth: usize, work: Work<'_>) {
    if depth == 0 {
        work();
    } else {
        measured(depth - 1, work);
    }
    // Prevents tail calls, which would hide the depth from Callgrind.
    std::hint::black_box(work);
}
