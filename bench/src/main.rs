//! The command `cargo xtask bench crdt`. See `help.txt`.
//!
//! ```sh
//! cargo run --release -- --quick counter
//! ```

use std::path::PathBuf;
use std::process::ExitCode;

use quipu_bench::measure::{Meter, cpu_seconds};
use quipu_bench::row::Row;
use quipu_bench::run::{Plan, measure};
use quipu_bench::{Error, cases, json, summary, table};

const HELP: &str = include_str!("../help.txt");

#[derive(Default)]
struct Options {
    filters: Vec<String>,
    quick: bool,
    rounds: Option<usize>,
    json: Option<PathBuf>,
    output: Output,
    help: bool,
}

/// The form in which the rows are printed.
#[derive(Default, PartialEq)]
enum Output {
    #[default]
    Tables,
    Summary,
    /// Their names, without measuring.
    List,
}

fn main() -> ExitCode {
    let options = match parse(std::env::args().skip(1)) {
        Ok(options) => options,
        Err(error) => {
            eprintln!("error: {error}; --help lists the options");
            return ExitCode::from(2);
        }
    };

    if options.help {
        print!("{HELP}");
        return ExitCode::SUCCESS;
    }

    match run(&options) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(3),
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

fn parse(mut args: impl Iterator<Item = String>) -> Result<Options, Error> {
    let mut options = Options::default();
    while let Some(arg) = args.next() {
        let mut value = || {
            args.next()
                .ok_or_else(|| Error::Usage(format!("{arg} needs a value")))
        };
        match arg.as_str() {
            "-h" | "--help" => options.help = true,
            "--quick" => options.quick = true,
            "--list" => options.output = Output::List,
            "--summary" => options.output = Output::Summary,
            "--json" => options.json = Some(value()?.into()),
            "--rounds" => {
                let text = value()?;
                let rounds = text.parse().ok().filter(|rounds| *rounds > 0);
                let invalid =
                    || Error::Usage(format!("`{text}` is not a number of rounds above 0"));
                options.rounds = Some(rounds.ok_or_else(invalid)?);
            }
            unknown if unknown.starts_with('-') => {
                return Err(Error::Usage(format!("unknown option `{unknown}`")));
            }
            filter => options.filters.push(filter.to_lowercase()),
        }
    }
    Ok(options)
}

/// Measures the selected rows and prints the tables, or only lists the rows for `--list`. Returns false if a target was
/// missed.
fn run(options: &Options) -> Result<bool, Error> {
    let is_selected = |row: &Row| {
        let name = row.name().to_lowercase();
        let matches_filter = options.filters.is_empty()
            || options.filters.iter().any(|filter| name.contains(filter));
        matches_filter && !(options.quick && row.is_long)
    };
    let rows: Vec<Row> = cases::all()?.into_iter().filter(is_selected).collect();

    if rows.is_empty() {
        return Err(Error::Usage("no row matches; --list prints all".into()));
    }

    if options.output == Output::List {
        for row in &rows {
            let libraries: Vec<&str> = row.entries.iter().map(|entry| entry.library).collect();
            println!("{}  [{}]", row.name(), libraries.join(", "));
        }
        return Ok(true);
    }

    let plan = Plan {
        rounds: options.rounds.unwrap_or(if options.quick { 3 } else { 5 }),
        sample_milliseconds: if options.quick { 5.0 } else { 25.0 },
        max_seconds: if options.quick { 0.3 } else { 1.5 },
    };
    let measured = measure_all(rows, &plan)?;

    println!("{}; {} rounds\n", machine(), plan.rounds);
    if options.output == Output::Summary {
        println!("{}", summary::render(&measured));
    } else {
        println!("{}", table::render(&cases::GROUPS, &measured));
    }
    if let Some(path) = &options.json {
        let document = format!("{:#}\n", json::document(&plan, &measured));
        std::fs::write(path, document)
            .map_err(|error| Error::Io(format!("cannot write {}: {error}", path.display())))?;
    }

    let failed = table::failed(&measured);
    if !failed.is_empty() {
        println!(
            "these peers failed, and are left out of their rows:\n  {}\n",
            failed.join("\n  ")
        );
    }

    let missed = table::missed(&measured);
    if missed.is_empty() {
        println!("all targets met");
    } else {
        println!(
            "missed {} of the targets:\n  {}",
            missed.len(),
            missed.join("\n  ")
        );
    }
    Ok(missed.is_empty())
}

/// Measures each row, and prints progress to stderr.
fn measure_all(rows: Vec<Row>, plan: &Plan) -> Result<Vec<quipu_bench::run::Measured>, Error> {
    let meter = Meter::new(plan.sample_milliseconds);
    let count = rows.len();
    let mut measured = Vec::with_capacity(count);
    for (index, row) in rows.into_iter().enumerate() {
        let name = row.name();
        let begin = cpu_seconds();
        eprint!("[{:>3}/{count}] {name} ...", index + 1);
        measured.push(measure(row, plan, &meter).map_err(|error| error.context(&name))?);
        eprintln!(" {:.1} s", cpu_seconds() - begin);
    }
    Ok(measured)
}

/// Returns the processor's name, the number of cores, and the operating system.
fn machine() -> String {
    let info = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = info
        .lines()
        .find_map(|line| line.strip_prefix("model name")?.split_once(": "));
    let model = model.map_or("unknown processor", |(_, name)| name);
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    format!("{model}, {cores} cores, {}", std::env::consts::OS)
}
