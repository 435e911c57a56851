//! The cost of every command with small and with large data, at the site that runs it and at one that applies its
//! changes. Each runs in every [`Situation`]: also with a racing writer, on a strong key, and while a site is away.
//!
//! One test counts the bytes that a command sends, and those that it leaves for other sites.
//!
//! The other runs itself under Valgrind's Callgrind, which counts executed instructions. The counts do not depend on
//! the load of the machine, and include every loop, copy and allocation, so new code needs no counters.
//! It takes minutes for each situation, so it runs only the quiet one, or the one that [`SITUATION`] names.
//!
//! `cost/cases.txt` has the commands.

#![expect(clippy::unwrap_used, reason = "a test that cannot continue has failed")]

mod sites;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use quipu_store::COMMANDS;
use sites::{Sites, Situation, Work};

/// The numbers of elements in most keys, and of keys. Both are multiples of 64, the capacity of a chunk of a list.
const SIZES: [usize; 2] = [576, 5184];

/// The factor by which the keys `m:*` for linear commands are smaller than the others. This saves time.
const SHORTER: usize = 8;

/// The environment variable that is set in the process under Callgrind. It holds the size to run with.
const SIZE: &str = "QUIPU_COST_SIZE";

/// The environment variable with the name of a situation. If it is set, the others are skipped.
const SITUATION: &str = "QUIPU_COST_SITUATION";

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

    /// Like [`Self::allows`], for bytes. Larger numbers and later changes take a few more.
    const fn allows_bytes(self, (small, large): (usize, usize)) -> bool {
        match self {
            Self::Flat => large <= small + small / 4 + 32,
            Self::Linear | Self::Exception => self.allows((small, large)),
        }
    }
}

/// A measured command, and the steps that prepare each of its runs.
struct Case<'a> {
    growth: Growth,
    /// The names of the situations in which the command is an exception.
    exceptions: Vec<&'a str>,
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
                let listed = steps
                    .strip_prefix("!(")
                    .and_then(|rest| rest.split_once(") "));
                let (exceptions, steps) = listed.unwrap_or(("", steps));
                let mut steps: Vec<_> = steps.split(" ; ").collect();
                Self {
                    growth,
                    exceptions: exceptions.split_whitespace().collect(),
                    line: steps.pop().unwrap(),
                    steps,
                }
            });
        cases.collect()
    }

    fn name(&self) -> String {
        self.line.split(' ').next().unwrap().to_lowercase()
    }

    fn growth_in(&self, situation: Situation) -> Growth {
        if self.exceptions.contains(&situation.name().as_str()) {
            Growth::Exception
        } else {
            self.growth
        }
    }

    /// Returns the number of runs. Only the cheapest is used, because one run may pay for the growth of an
    /// allocation or an index.
    fn runs(&self) -> usize {
        if self.growth == Growth::Flat { 3 } else { 1 }
    }
}

fn situations() -> impl Iterator<Item = Situation> {
    let only = std::env::var(SITUATION).ok();
    let all = Situation::ALL.into_iter();
    all.filter(move |it| only.as_ref().is_none_or(|name| *name == it.name()))
}

#[test]
#[ignore = "slow: large data"]
fn no_command_sends_or_keeps_more_bytes_for_a_larger_key() {
    let text = read("tests/integration/cost/cases.txt");
    let cases = Case::all(&text);

    let mut failures = Vec::new();
    for situation in situations() {
        let [small, large] = SIZES
            .map(|size| run_cases(prepare(&text, situation, size), &cases, &mut |work| work()));
        for (case, (small, large)) in cases.iter().zip(small.into_iter().zip(large)) {
            let [sent, kept] = [0, 1].map(|at| (small[at], large[at]));
            if ![sent, kept]
                .iter()
                .all(|bytes| case.growth_in(situation).allows_bytes(*bytes))
            {
                failures.push(format!(
                    "{situation:?}: {} sends {sent:?} bytes, and keeps {kept:?}",
                    case.line
                ));
            }
        }
    }
    assert!(
        failures.is_empty(),
        "with {SIZES:?} elements:\n{}",
        failures.join("\n")
    );
}

#[test]
#[ignore = "needs valgrind"]
fn no_command_costs_more_than_redis_documents() {
    let text = read("tests/integration/cost/cases.txt");
    let cases = Case::all(&text);
    if let Ok(size) = std::env::var(SIZE) {
        let sites = prepare(&text, situations().next().unwrap(), size.parse().unwrap());
        begin_counting();
        let mut depths = 0..;
        run_cases(sites, &cases, &mut |work| {
            measured(depths.next().unwrap(), work);
        });
        return;
    }

    let known: BTreeSet<_> = cases.iter().map(Case::name).collect();
    let missing: Vec<_> = COMMANDS
        .iter()
        .map(|command| command.name)
        .filter(|name| !name.contains('|') && !known.contains(*name))
        .collect();
    assert!(missing.is_empty(), "add {missing:?} to cost/cases.txt");
    let exceptions = cases
        .iter()
        .filter(|case| case.growth == Growth::Exception || !case.exceptions.is_empty());
    assert_eq!(
        exceptions.map(Case::name).collect::<BTreeSet<_>>(),
        exceptions_in_manual(),
        "the exceptions here and in the manual"
    );

    let failures = check_instructions(&cases, situations().next().unwrap());
    assert!(
        failures.is_empty(),
        "with {SIZES:?} elements:\n{}",
        failures.join("\n")
    );
}

/// Counts the instructions of all cases in a situation, and returns the failures.
fn check_instructions(cases: &[Case<'_>], situation: Situation) -> Vec<String> {
    let expected: usize = cases.iter().map(|case| 2 * case.runs()).sum();
    let [small, large] = SIZES
        .map(|size| start(situation, size, expected))
        .map(|(child, path)| counts(child, &path));
    assert_eq!(
        [small.len(), large.len()],
        [expected; 2],
        "the number of measurements"
    );

    let mut from = 0;
    let mut failures = Vec::new();
    for case in cases {
        let min = |counts: &[usize], site: usize| {
            (0..case.runs())
                .map(|run| counts[from + 2 * run + site])
                .min()
                .unwrap()
        };
        let counts = [0, 1].map(|site| (min(&small, site), min(&large, site)));
        let report = format!(
            "{situation:?}: {}: {:?} instructions, and {:?} at the other site",
            case.line, counts[0], counts[1]
        );

        if !counts
            .iter()
            .all(|counts| case.growth_in(situation).allows(*counts))
        {
            failures.push(format!("grows too fast: {report}"));
        }
        // This also shows that the measurement detects a linear scan.
        let is_listed = case.growth_in(situation) != case.growth || situation == Situation::Quiet;
        if is_listed
            && case.growth_in(situation) == Growth::Exception
            && counts.iter().all(|counts| Growth::Flat.allows(*counts))
        {
            failures.push(format!("is not an exception: {report}"));
        }
        from += 2 * case.runs();
    }
    failures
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
fn start(situation: Situation, size: usize, count: usize) -> (Child, PathBuf) {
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
        .env(SITUATION, situation.name())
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

/// Creates the data with one size.
fn prepare(text: &str, situation: Situation, size: usize) -> Sites {
    let mut sites = Sites::new(situation, size, size / SHORTER);
    for step in text.lines().filter_map(|line| line.strip_prefix("+ ")) {
        sites.step(step, 0);
    }
    sites
}

/// Makes Callgrind count. It runs several times faster until then, and sees the request only while this process is running.
fn begin_counting() {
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
}

/// Runs all cases, and passes their work to `measured`. Returns the lowest [sizes](Sites::measure) of each.
fn run_cases(
    mut sites: Sites,
    cases: &[Case<'_>],
    measured: &mut dyn FnMut(Work<'_>),
) -> Vec<[usize; 2]> {
    let mut all = Vec::new();
    for case in cases {
        let bytes = (0..case.runs()).map(|run| {
            for step in &case.steps {
                sites.step(step, run);
            }
            sites.measure(case.line, run, measured)
        });
        let bytes: Vec<_> = bytes.collect();
        assert!(
            bytes
                .iter()
                .all(|[sent, _]| (*sent == 0) == (bytes[0][0] == 0)),
            "only some runs change something: {}",
            case.line
        );
        all.push([0, 1].map(|at| bytes.iter().map(|run| run[at]).min().unwrap()));
    }
    all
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
