//! `quipu init`: writes the files of a cluster, and prints what to do with them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};
use quipu_admin::init::{
    AltName, Assignment, AuthorityChange, CONFIG_DIR, InitError, InitRequest, Initialized,
    MemberSpec, SiteSummary, UserSpec, init,
};
use quipu_server::shell_quote;
use serde_json::json;

use super::connection::RedactingParser;
use crate::exit::Exit;
use crate::terminal::{eprint_text, print_line, print_text};

/// Write the settings, certificates and passwords of a cluster.
///
/// Each site (a replica that accepts writes) gets a directory with all that its server needs. Next to those are the
/// certificate authority (CA), the passwords of the users admin, app and doctor, and a configuration for Prometheus.
///
/// Run it again to add a site or a user, to renew certificates, or to apply a changed password file. It keeps your
/// edits, and contacts no server.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct InitCommand {
    /// Site, as HOST, HOST:PORT or NAME=HOST:PORT. The default name is the host name up to its first dot, and the
    /// default port is 6379
    #[arg(value_name = "SITE")]
    sites: Vec<MemberSpec>,
    /// Directory for the files [default: cluster]
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Run the sites on this machine, from their directories, on the ports from 7001
    #[arg(long)]
    local: bool,
    /// Change a setting of all sites; an empty value removes it; repeatable
    #[arg(long, value_name = "NAME=VALUE", value_parser = RedactingParser::<Assignment>::new())]
    set: Vec<Assignment>,
    /// Key prefixes that accept writes at every site, also in a partition, such as `likes: cart:`; replaces the earlier
    /// ones. Write it after the sites
    #[arg(long, value_name = "PREFIX", num_args = 1.., value_parser = parse_prefix)]
    merge: Vec<String>,
    /// Further host name or IP address for the certificates, such as that of a load balancer; repeatable
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    alt_name: Vec<AltName>,
    /// Port for the metrics and probes of the first named site. The others keep the same distance from their own port
    /// [default: 9100 beside 6379, otherwise the port plus 10000]
    #[arg(long, value_name = "PORT", requires = "sites", value_parser = clap::value_parser!(u16).range(1..))]
    metrics_port: Option<u16>,
    /// Replicate through a shared log, and write a directory for each of these NATS servers; separate them with commas
    #[arg(long, value_name = "HOST", value_delimiter = ',', requires = "sites")]
    nats: Vec<MemberSpec>,
    /// Renew the certificates of the named sites, or of all; their keys stay
    #[arg(long)]
    renew: bool,
    /// Renew the certificate of the CA for ten years; its key stays, so other certificates remain valid
    #[arg(long)]
    renew_ca: bool,
    /// Begin a new CA with a new key; the old one stays trusted. Copy the files, and continue with --renew
    #[arg(long, conflicts_with_all = ["sites", "renew", "renew_ca", "days", "alt_name"])]
    replace_ca: bool,
    /// Stop trusting the old CA, once all sites have loaded certificates of the new one
    #[arg(long, conflicts_with_all = ["renew", "renew_ca", "replace_ca"])]
    retire_ca: bool,
    #[command(flatten)]
    lifetime: LifetimeFlag,
    /// Add a user with these ACL rules or those of app, or change its rules. Creates NAME.password if it is missing;
    /// earlier passwords stay valid; repeatable
    #[arg(long, value_name = "NAME[=RULES]", value_parser = RedactingParser::<UserSpec>::new())]
    user: Vec<UserSpec>,
    /// Remove all passwords of a user but the one in NAME.password; repeatable
    #[arg(long, value_name = "NAME")]
    retire_password: Vec<String>,
    /// Take a site off the lists of peers and of Prometheus, and rename its directory; repeatable
    #[arg(long, value_name = "NAME")]
    remove: Vec<String>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

/// Checks one value of `--merge`.
fn parse_prefix(text: &str) -> Result<String, InitError> {
    format!("merge={text}").parse::<Assignment>()?;
    Ok(text.to_owned())
}

/// The flag `--days`. Its default must not replace existing certificates, so its source matters.
#[derive(Debug)]
struct LifetimeFlag {
    days: u16,
    is_chosen: bool,
}

impl Args for LifetimeFlag {
    fn augment_args(command: Command) -> Command {
        let flag = Arg::new("days")
            .long("days")
            .value_name("DAYS")
            .help("Lifetime of the sites' certificates; if it is given, those with another one are renewed")
            .default_value("365")
            .value_parser(clap::value_parser!(u16).range(1..));
        command.arg(flag)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for LifetimeFlag {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(Self {
            days: matches.get_one("days").copied().unwrap_or_default(),
            is_chosen: matches.value_source("days") == Some(ValueSource::CommandLine),
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

const EXAMPLES: &str = "\
Examples:
  # Three machines, by host name or by address
  quipu init paris tokyo oslo
  quipu init paris=10.0.1.5 tokyo=10.0.2.5 oslo=10.0.3.5
  # Three ports of this machine
  quipu init --local paris tokyo oslo
  # Count likes at every site, also in a partition
  quipu init paris tokyo oslo --merge likes:
  # Add a site
  quipu init lima
  # Change a setting of all sites
  quipu init --set maxmemory=8gb
  # Add a user
  quipu init --user 'billing=~bill:* +@all -@dangerous'
  # Renew all certificates
  quipu init --renew";

/// Something that the operator does next.
struct Step {
    text: String,
    commands: Vec<String>,
}

impl InitCommand {
    pub(crate) fn run(&self) -> Result<ExitCode, Exit> {
        let directory = self.dir.as_deref().unwrap_or(Path::new("cluster"));
        let changes = [
            self.renew_ca.then_some(AuthorityChange::Renew),
            self.replace_ca.then_some(AuthorityChange::Replace),
            self.retire_ca.then_some(AuthorityChange::Retire),
        ];
        let mut settings = self.set.clone();
        if !self.merge.is_empty() {
            let line = format!("merge={}", self.merge.join(" "));
            settings.push(line.parse().map_err(Exit::usage)?);
        }
        let request = InitRequest {
            directory,
            sites: &self.sites,
            removed: &self.remove,
            nats: &self.nats,
            settings: &settings,
            alt_names: &self.alt_name,
            metrics_port: self.metrics_port,
            days: self.lifetime.days,
            has_chosen_days: self.lifetime.is_chosen,
            is_local: self.local,
            renews: self.renew,
            authority: changes.into_iter().flatten().next(),
            users: &self.user,
            retired_passwords: &self.retire_password,
            is_default_directory: self.dir.is_none(),
        };
        let result = init(&request).map_err(Exit::usage)?;

        let mut steps = next_steps(directory, &result);
        if self.replace_ca {
            steps.push(Step {
                text: "Once all sites and clients have it, renew the certificates, and copy them. Then stop trusting the \
                       old CA with --retire-ca."
                    .to_owned(),
                commands: vec![format!(
                    "quipu init --dir {} --renew",
                    shell_quote(directory.display())
                )],
            });
        }
        if self.json {
            print_json(directory, &result, &steps);
        } else {
            print_report(directory, &result, &steps);
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn print_json(directory: &Path, result: &Initialized, steps: &[Step]) {
    let path = |file: &Path| directory.join(file).display().to_string();
    let paths = |files: &[PathBuf]| files.iter().map(|file| path(file)).collect::<Vec<_>>();
    let sites = result.sites.iter().map(|site| {
        json!({
            "name": site.name,
            "address": site.address,
            "metrics": site.metrics,
            "directory": path(site.name.as_ref()),
            "certificate_expires": site.certificate_expires,
            "new": site.is_new,
        })
    });
    let steps = steps
        .iter()
        .map(|step| json!({ "text": step.text, "commands": step.commands }));

    let report = json!({
        "directory": directory.display().to_string(),
        "sites": sites.collect::<Vec<_>>(),
        "created": paths(&result.created),
        "updated": paths(&result.updated),
        "notes": result.notes,
        "next": steps.collect::<Vec<_>>(),
    });
    print_line(report.to_string());
}

fn print_report(directory: &Path, result: &Initialized, steps: &[Step]) {
    let mut rows = vec![["site", "address", "metrics", "certificate until"]];
    rows.extend(result.sites.iter().map(|site| {
        let [metrics, expires] =
            [&site.metrics, &site.certificate_expires].map(|text| text.as_deref().unwrap_or("-"));
        [&*site.name, &site.address, metrics, expires]
    }));
    let [first, second, third] =
        [0, 1, 2].map(|column| rows.iter().map(|row| row[column].len()).max().unwrap_or(0));
    for [name, address, metrics, expires] in rows {
        print_line(format!(
            "{name:first$}  {address:second$}  {metrics:third$}  {expires}"
        ));
    }

    let directory = directory.display();
    print_line(match (result.created.len(), result.updated.len()) {
        (0, 0) => format!("\nNothing in {directory} has changed."),
        (created, updated) => format!("\nFiles in {directory}: {created} new, {updated} changed."),
    });
    for (step, number) in steps.iter().zip(1..) {
        print_text(format!("\n{number}. {}", step.text));
        for command in &step.commands {
            print_line(format!("     {command}"));
        }
    }
    for note in &result.notes {
        eprint_text(format!("note: {note}"));
    }
}

fn next_steps(directory: &Path, result: &Initialized) -> Vec<Step> {
    let path = |file: &str| shell_quote(directory.join(file).display());
    let mut steps = Vec::new();
    let mut add = |text: &str, commands: Vec<String>| {
        steps.push(Step {
            text: text.to_owned(),
            commands,
        });
    };

    if !result.new_nats.is_empty() {
        let names = result.new_nats.join(", ");
        add(
            &format!(
                "Put the directories {names} where their nats.conf expects them, and start NATS with that file."
            ),
            Vec::new(),
        );
    }

    let new = result.sites.iter().filter(|site| site.is_new);
    let (in_place, remote): (Vec<&SiteSummary>, _) = new.partition(|site| site.runs_in_place);
    if let Some(first) = remote.first() {
        add(
            "Copy the directory of each new site to its machine. Install the package there, and run, for example:",
            vec![
                format!(
                    "sudo install -D -m 640 -g quipu -t {CONFIG_DIR} {}/*",
                    first.name
                ),
                "sudo systemctl enable --now quipu".to_owned(),
            ],
        );
    }
    if !in_place.is_empty() {
        let start = |site: &&SiteSummary| {
            format!(
                "quipu serve {} &",
                path(&format!("{}/quipu.conf", site.name))
            )
        };
        add(
            "Start the new sites. Their settings have the path of this directory, and their data goes into it:",
            in_place.iter().map(start).collect(),
        );
    }

    // The changed files of the servers that may be running.
    let is_new = |name: &str| {
        result.new_nats.iter().any(|node| node == name)
            || result
                .sites
                .iter()
                .any(|site| site.is_new && site.name == name)
    };
    let written = || {
        result
            .created
            .iter()
            .chain(&result.updated)
            .filter_map(|file| file.to_str())
    };
    let changed: Vec<_> = written()
        .filter_map(|file| file.split_once('/'))
        .filter(|(server, _)| !is_new(server))
        .collect();
    let to_copy = changed.iter().filter(|(server, _)| {
        !result
            .sites
            .iter()
            .any(|site| site.runs_in_place && site.name == *server)
    });
    let (servers, files): (BTreeSet<_>, BTreeSet<_>) = to_copy.copied().unzip();
    if !servers.is_empty() {
        let [servers, files] = [servers, files].map(|names| Vec::from_iter(names).join(", "));
        add(
            &format!("Copy the new {files} of {servers} to where each server reads its files."),
            Vec::new(),
        );
    }

    for (text, command) in activations(result, &changed) {
        add(text, Vec::from_iter(command.map(str::to_owned)));
    }
    if written().any(|file| file == "prometheus.yml") {
        add(
            "Monitor the sites:",
            vec![format!(
                "prometheus --config.file={} --storage.tsdb.path=metrics",
                path("prometheus.yml")
            )],
        );
    }
    if let Some(site) = result.sites.first().filter(|_| !steps.is_empty()) {
        steps.push(Step {
            text: "Check the cluster:".to_owned(),
            commands: vec![format!(
                "QUIPU_REQUIREPASS=$(cat {}) quipu doctor --server {} --cacert {} --user doctor",
                path("doctor.password"),
                shell_quote(format!("rediss://{}", site.address)),
                path("ca.crt")
            )],
        });
    }

    let has = |files: &[PathBuf], name: &str| files.iter().any(|file| file == Path::new(name));
    let for_clients = if has(&result.updated, "ca.crt") {
        Some(format!("Give the new {} to all clients.", path("ca.crt")))
    } else {
        has(&result.created, "app.password").then(|| {
            format!(
                "Give clients {} and {}, for the user app. Keep the whole directory private, and back it up.",
                path("ca.crt"),
                path("app.password")
            )
        })
    };
    steps.extend(for_clients.map(|text| Step {
        text,
        commands: Vec::new(),
    }));
    steps
}

/// Returns the steps that put the changed files of running servers into effect, each with its command if it has one.
fn activations(
    result: &Initialized,
    changed: &[(&str, &str)],
) -> Vec<(&'static str, Option<&'static str>)> {
    let has_changed = |name: &str| changed.iter().any(|(_, file)| *file == name);
    let is_site = |name: &str| result.sites.iter().any(|site| site.name == name);
    let mut steps = Vec::new();

    if result.sites.iter().any(|site| site.needs_restart) {
        let text = "A site reads quipu.conf at its start, so restart one site at a time.";
        steps.push((text, None));
    } else if has_changed("quipu.conf") {
        steps.push(("An added peer needs no restart.", None));
    }
    if has_changed("site.crt") || has_changed("ca.crt") {
        let text = "Each site loads its new certificates within seconds, without a restart.";
        steps.push((text, None));
    }
    if changed.iter().any(|(server, _)| !is_site(server)) {
        let text = "Let each NATS server load its certificates:";
        steps.push((text, Some("nats-server --signal reload")));
    }
    if has_changed("users.acl") {
        let text = "Log in to one site as admin, and send this command. It gives all sites the users of the file:";
        steps.push((text, Some("ACL LOAD")));
    }
    steps
}
