//! Installs tools. It lists them first and, on a terminal, asks for confirmation.

use std::fs;
use std::io::{self, BufRead, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result, anyhow, bail};

use super::{TOOLS, Tool, cache, python_program, requirements, search_path};
use crate::command::{cargo, is_installed, run, run_quietly};
use crate::dirs;
use crate::tools::toolchain;

const NPM_OPTIONS: [&str; 4] = [
    "--ignore-scripts",
    "--no-audit",
    "--no-fund",
    "--loglevel=error",
];

/// True after `--yes`.
static ASSUME_YES: AtomicBool = AtomicBool::new(false);

/// Held during an installation, because the steps of `cargo xtask test` run in parallel.
static INSTALLING: Mutex<()> = Mutex::new(());

/// Answers all later questions with yes.
pub(crate) fn assume_yes() {
    ASSUME_YES.store(true, Ordering::Relaxed);
}

/// Lists the missing tools, asks on a terminal, and installs them.
pub(crate) fn ensure(root: &Path, tools: &[Tool]) -> Result<()> {
    let _guard = INSTALLING.lock().unwrap_or_else(PoisonError::into_inner);
    let missing = missing(root, tools);

    let lines: Vec<String> = missing.iter().map(|tool| describe(root, *tool)).collect();
    let must_ask = io::stdin().is_terminal() && !ASSUME_YES.load(Ordering::Relaxed);
    confirm(
        &lines,
        must_ask.then(|| io::stdin().lock()),
        &mut io::stdout(),
    )?;

    // The other installations need Debian's programs.
    install_debian_packages(&missing)?;
    for tool in missing {
        install(root, tool)
            .map_err(|error| anyhow!("{error:#}\ncannot install {}", tool.name()))?;
    }
    Ok(())
}

/// The tools that are not present, each once.
fn missing(root: &Path, tools: &[Tool]) -> Vec<Tool> {
    let mut missing = Vec::new();
    for tool in tools {
        if !missing.contains(tool) && !tool.is_present(root) {
            missing.push(*tool);
        }
    }

    // Debian's Python makes no virtual environments without this package.
    let needs_environment = missing.iter().any(|tool| matches!(tool, Tool::Python(_)));
    if needs_environment && !is_installed("python3", &["-m", "ensurepip"]) {
        missing.push(Tool::DebianLibrary("python3-venv"));
    }
    missing
}

/// Describes how a tool will be installed, and where.
fn describe(root: &Path, tool: Tool) -> String {
    let method = match tool {
        Tool::Debian(_, packages) | Tool::DebianLibrary(packages) => {
            format!("system-wide, with `sudo apt-get install {packages}`")
        }
        Tool::Unpacked(_, package) => {
            format!(
                "Debian's package {package}, unpacked into {TOOLS} (may run `sudo apt-get update`)"
            )
        }
        Tool::UnpackedVersion(program, _, release) => {
            format!(
                "a link to {program} if that is new enough, or else Debian {release}'s package, unpacked into {TOOLS}"
            )
        }
        Tool::UnpackedExact(_, version, release) => {
            format!("version {version}, from Debian {release}'s package, unpacked into {TOOLS}")
        }
        Tool::Conda(_) | Tool::CondaVersion(..) => {
            format!(
                "from conda-forge, into {}",
                cache(root).join("conda").display()
            )
        }
        Tool::Python(_) | Tool::NpmPackage(_) => format!("into {TOOLS}"),
        Tool::NodeModules(project) => format!("into {project}/node_modules"),
        Tool::CargoSubcommand(_) => "from source, with `cargo install`".to_owned(),
        Tool::RustTarget(target) => toolchain::describe(root, target),
    };
    format!("{}: {method}", tool.name())
}

/// Prints the list of installations. With a `terminal`, also asks for confirmation, and fails unless the answer is yes.
fn confirm(lines: &[String], terminal: Option<impl BufRead>, out: &mut impl Write) -> Result<()> {
    if lines.is_empty() {
        return Ok(());
    }
    writeln!(
        out,
        "The following is missing and will be installed:\n  {}",
        lines.join("\n  ")
    )
    .context("cannot ask")?;

    let Some(mut terminal) = terminal else {
        return Ok(());
    };
    write!(out, "Continue? [y/N] ")
        .and_then(|()| out.flush())
        .context("cannot ask")?;

    let mut answer = String::new();
    terminal.read_line(&mut answer).context("cannot ask")?;
    match answer.trim().to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(anyhow!(
            "Nothing was installed. Install the above yourself, and repeat the command."
        )),
    }
}

/// Installs the Debian packages among `tools` with one call of apt-get.
fn install_debian_packages(tools: &[Tool]) -> Result<()> {
    let mut packages = Vec::new();
    for tool in tools {
        if let Tool::Debian(_, names) | Tool::DebianLibrary(names) = tool {
            packages.extend(names.split(' '));
        }
    }
    if packages.is_empty() {
        return Ok(());
    }

    let install = [
        &["install", "--yes", "--no-install-recommends"],
        &packages[..],
    ]
    .concat();
    apt(&["update"])
        .and_then(|()| apt(&install))
        .map_err(|error| {
            anyhow!(
                "{error:#}\ninstall these packages, or their equivalents on your system: {}",
                packages.join(" ")
            )
        })
}

/// Installs one tool. If its versions are pinned, records them in a stamp file. Debian packages must be installed
/// already.
fn install(root: &Path, tool: Tool) -> Result<()> {
    let tools = root.join(TOOLS);
    dirs::create(&tools.join("bin"))?;

    match tool {
        Tool::Debian(..) | Tool::DebianLibrary(_) => {}
        Tool::Unpacked(_, package) => unpack(&tools, package)?,
        Tool::UnpackedVersion(program, version, release) => {
            let installed = match find_version(root, program, version) {
                Some(path) => path,
                None => unpack_from_release(&tools.join(release), program, release)?,
            };
            link(root, &installed, &tool.name())?;
        }
        Tool::UnpackedExact(program, _, release) => {
            let installed = unpack_from_release(&tools.join(release), program, release)?;
            link(root, &installed, program)?;
        }
        Tool::Conda(program) => install_from_conda(root, program, program, program)?,
        Tool::CondaVersion(program, version) => {
            install_from_conda(root, &format!("{program}={version}"), program, &tool.name())?;
        }
        Tool::Python(name) => {
            run(Command::new("python3")
                .args(["-m", "venv", "--clear"])
                .arg(tools.join(name)))?;
            let mut pip = Command::new(python_program(root, name, "python"));
            pip.args([
                "-m",
                "pip",
                "install",
                "--quiet",
                "--disable-pip-version-check",
                "--no-compile",
            ]);
            run(pip.arg("--requirement").arg(root.join(requirements(name))))?;
        }
        Tool::NpmPackage(package) => {
            let directory = tools.join("javascript");
            dirs::create(&directory)?;
            run(Command::new("npm")
                .args(["install", package])
                .args(NPM_OPTIONS)
                .arg("--prefix")
                .arg(directory))?;
        }
        Tool::NodeModules(project) => {
            let mut npm = Command::new("npm");
            npm.current_dir(root.join(project))
                .args(["ci", "--include=dev", "--prefer-offline"]);
            run(npm.args(NPM_OPTIONS))?;
        }
        Tool::CargoSubcommand(_) => {
            run(cargo(root).args(["install", "--locked"]).arg(tool.name()))?;
        }
        Tool::RustTarget(target) => toolchain::install(root, target)?,
    }

    let Some((path, versions)) = tool.stamp(root) else {
        return Ok(());
    };
    fs::write(&path, versions).with_context(|| format!("cannot write {}", path.display()))
}

/// Installs `package` into its own prefix unless it is cached, and links its `program` as `target/tools/bin/NAME`.
fn install_from_conda(root: &Path, package: &str, program: &str, name: &str) -> Result<()> {
    let prefix = cache(root).join("conda").join(name);
    let installed = prefix.join("bin").join(program);
    if !installed.exists() {
        if !is_installed("micromamba", &[]) {
            bail!("install `{name}` yourself, or install micromamba, which then provides it");
        }
        let mut create = Command::new("micromamba");
        create.args([
            "create",
            "--yes",
            "--quiet",
            "--channel",
            "conda-forge",
            "--prefix",
        ]);
        run(create.arg(&prefix).arg(package))?;
    }

    link(root, &installed, name)
}

/// Links a program as `target/tools/bin/NAME`.
fn link(root: &Path, installed: &Path, name: &str) -> Result<()> {
    run(Command::new("ln")
        .arg("-sf")
        .arg(installed)
        .arg(root.join(TOOLS).join("bin").join(name)))
}

/// Returns the command `env`, which runs as root. On a terminal, sudo may ask for a password.
pub(crate) fn env_as_root() -> Command {
    let is_root =
        run_quietly(Command::new("id").arg("-u"), &[0]).is_ok_and(|id| id.printed.trim() == "0");
    let mut command = Command::new(if is_root { "env" } else { "sudo" });
    if !is_root {
        if !io::stdin().is_terminal() {
            command.arg("--non-interactive");
        }
        command.arg("env");
    }
    command
}

fn apt(args: &[&str]) -> Result<()> {
    run(env_as_root()
        .args(["DEBIAN_FRONTEND=noninteractive", "apt-get"])
        .args(args))
}

/// Downloads a Debian package and extracts its files into `tools`.
fn unpack(tools: &Path, package: &str) -> Result<()> {
    let download = || {
        run(Command::new("apt-get")
            .args(["download", package])
            .current_dir(tools))
    };
    if download().is_err() {
        // The package lists may be missing or outdated.
        apt(&["update"])?;
        download()?;
    }

    extract_packages(tools)
}

/// Returns the path of a program whose `--version` is at least `version`.
fn find_version(root: &Path, program: &str, version: &str) -> Option<PathBuf> {
    let mut paths = search_path(root)
        .into_iter()
        .map(|directory| directory.join(program));
    paths.find(|path| {
        run_quietly(Command::new(path).arg("--version"), &[0])
            .is_ok_and(|output| numbers(&output.printed) >= numbers(version))
    })
}

/// Returns true if a program's `--version` begins with the numbers of `version`.
pub(super) fn has_version(program: &Path, version: &str) -> bool {
    run_quietly(Command::new(program).arg("--version"), &[0])
        .is_ok_and(|output| numbers(&output.printed).starts_with(&numbers(version)))
}

fn numbers(text: &str) -> Vec<u32> {
    let words = text.split(|letter: char| !letter.is_ascii_digit());
    words.filter_map(|word| word.parse().ok()).collect()
}

/// Unpacks a server from another Debian release into `directory`, and returns its path. It uses the system's mirror with
/// temporary package lists, so the system's sources stay unchanged.
fn unpack_from_release(directory: &Path, program: &str, release: &str) -> Result<PathBuf> {
    let mut targets = Command::new("apt-get");
    targets.args(["indextargets", "--format", "$(REPO_URI)", "Label: Debian"]);
    if run_quietly(&mut targets, &[0])?.printed.trim().is_empty() {
        apt(&["update"])?;
    }
    let mirrors = run_quietly(&mut targets, &[0])?.printed;
    let Some(mirror) = mirrors.split_whitespace().next() else {
        bail!(
            "this system has no Debian mirror: put the version of `{program}` that Debian {release} has on the PATH"
        );
    };

    let state = directory.join("apt");
    dirs::create(&state.join("lists/partial"))?;
    let keyring = "/usr/share/keyrings/debian-archive-keyring.gpg";
    let source = format!("deb [signed-by={keyring} target=Packages] {mirror} {release} main\n");
    fs::write(state.join("sources.list"), source).context("cannot write the package source")?;

    let options = [
        ("Etc::SourceList", "sources.list"),
        ("Etc::SourceParts", "lists/partial"),
        ("State::Lists", "lists"),
        ("Cache", "."),
    ]
    .map(|(name, path)| format!("--option=Dir::{name}={}", state.join(path).display()));
    for action in [&["update"][..], &["download", program]] {
        run(Command::new("apt-get")
            .args(&options)
            .args(action)
            .current_dir(directory))?;
    }

    fs::remove_dir_all(state).context("cannot remove the package lists")?;
    extract_packages(directory)?;
    Ok(directory.join("usr/sbin").join(program))
}

/// Replaces the Debian packages in a directory by their files.
fn extract_packages(tools: &Path) -> Result<()> {
    let extract =
        r#"for package in *.deb; do dpkg --extract "$package" . && rm "$package" || exit; done"#;
    run(Command::new("sh").args(["-c", extract]).current_dir(tools))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ABSENT: Tool = Tool::Debian("no-such-program", "one two");

    /// Returns whether the installation may begin, and what was printed.
    fn ask(tools: &[Tool], answer: Option<&str>) -> (bool, String) {
        let root = crate::root();
        let lines: Vec<String> = missing(&root, tools)
            .iter()
            .map(|tool| describe(&root, *tool))
            .collect();
        let mut out = Vec::new();
        let agreed = confirm(&lines, answer.map(str::as_bytes), &mut out).is_ok();
        (agreed, String::from_utf8(out).unwrap())
    }

    #[test]
    fn a_missing_tool_is_listed_once_with_the_command_that_installs_it() {
        let (agreed, printed) = ask(&[ABSENT, Tool::Debian("sh", "dash"), ABSENT], None);
        let expected =
            "installed:\n  no-such-program: system-wide, with `sudo apt-get install one two`\n";
        assert!(agreed && printed.ends_with(expected), "{printed}");
    }

    #[test]
    fn a_missing_cargo_subcommand_needs_a_yes() {
        let (agreed, printed) = ask(&[Tool::CargoSubcommand("no-such-command")], Some("no\n"));
        assert!(
            !agreed && printed.contains("cargo-no-such-command: from source"),
            "{printed}"
        );
    }

    #[test]
    fn a_terminal_must_say_yes() {
        for (answer, expected) in [
            ("y\n", true),
            (" Yes\r\n", true),
            ("\n", false),
            ("no\n", false),
            ("", false),
        ] {
            let (agreed, printed) = ask(&[ABSENT], Some(answer));
            assert!(
                agreed == expected && printed.ends_with("Continue? [y/N] "),
                "{answer:?}: {printed}"
            );
        }
    }

    #[test]
    fn versions_are_compared_by_their_numbers() {
        assert!(numbers("nats-server: v2.9.10") < numbers("2.10"));
        assert!(numbers("nats-server: v2.10.0") >= numbers("2.10"));
    }

    #[test]
    fn nobody_is_asked_if_nothing_is_missing() {
        assert_eq!(ask(&[], Some("no\n")), (true, String::new()));
    }
}
