//! Steps `packages` and `install`: install `quipu` as its users do, and try what the README shows.
//!
//! Both install outside the checkout. This reveals files that are missing from a package, such as those that a crate
//! reads from a neighbouring directory.

use std::collections::hash_map::DefaultHasher;
use std::fmt::Write as _;
use std::fs;
use std::hash::{Hash, Hasher};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cargo_metadata::MetadataCommand;

use crate::ci::readme;
use crate::command::{cargo, run_quietly};
use crate::dirs;

/// All packages have the version of the workspace.
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// An empty directory outside the checkout, which is deleted when this value is dropped.
///
/// Each checkout has its own, always with the same path. Otherwise, build artifacts would pile up.
struct ScratchDir(PathBuf);

impl ScratchDir {
    fn new(root: &Path, name: &str) -> Result<Self> {
        let mut hasher = DefaultHasher::new();
        root.hash(&mut hasher);
        let directory =
            Self(std::env::temp_dir().join(format!("quipu-{name}-{:x}", hasher.finish())));
        directory.delete();
        dirs::create(&directory.0)?;
        Ok(directory)
    }

    fn delete(&self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

impl Drop for ScratchDir {
    fn drop(&mut self) {
        self.delete();
    }
}

/// Step `packages`: runs the documentation's Rust programs with cargo, then installs `quipu` from its `.crate` files
/// and tries it. The build is unoptimized, and reuses the dependencies that the tests have compiled.
pub(crate) fn check(root: &Path) -> Result<()> {
    readme::check_with_cargo(root)?;

    let temporary = ScratchDir::new(root, "packages")?;
    let directory = temporary.0.as_path();
    make_packages(root, directory)?;
    let written = fs::write(directory.join("Cargo.toml"), manifest(&unpack(directory)?))
        .and_then(|()| fs::copy(root.join("Cargo.lock"), directory.join("Cargo.lock")));
    written.with_context(|| format!("{}", directory.display()))?;
    // Remove the unpublished members from the lock file. All other versions stay.
    run_quietly(
        cargo(directory).args(["update", "--workspace", "--offline"]),
        &[0],
    )?;

    let source = format!("quipu-{VERSION}");
    let mut install = cargo_install(directory);
    install.args(["--path", &source, "--bin", "quipu", "--debug", "--offline"]);
    // Use the build directory and the profile of the other steps, so that their compiled dependencies are reused.
    install
        .env("CARGO_BUILD_BUILD_DIR", root.join("target"))
        .env("CARGO_PROFILE_DEV_DEBUG", "none");
    run_quietly(&mut install, &[0])?;

    smoke_test(root, directory)
}

/// Step `install`: installs an optimized `quipu` from a clone of the last commit, and tries it.
pub(crate) fn check_git(root: &Path) -> Result<()> {
    let temporary = ScratchDir::new(root, "install")?;
    let directory = temporary.0.as_path();
    let clone = directory.join("clone");
    run_quietly(
        Command::new("git")
            .args(["clone", "--quiet"])
            .arg(root)
            .arg(&clone),
        &[0],
    )?;

    // Compile from scratch. Cargo assumes that sources from Git never change, so in a used build directory it would
    // install whatever program was last built there.
    let mut install = cargo_install(directory);
    install
        .args(["--git", &format!("file://{}", clone.display()), "quipu"])
        .env("CARGO_BUILD_BUILD_DIR", directory.join("target"));
    run_quietly(&mut install, &[0])?;

    let program = directory.join("bin/quipu");
    let size = fs::metadata(&program)
        .with_context(|| format!("{}", program.display()))?
        .len();
    println!("the installed program has {:.1} MB", size as f64 / 1e6);
    smoke_test(root, directory)
}

/// Writes the `.crate` file of each published member into `directory/made/package`.
fn make_packages(root: &Path, directory: &Path) -> Result<()> {
    let mut package = cargo(root);
    package.args([
        "package",
        "--workspace",
        "--no-verify",
        "--allow-dirty",
        "--offline",
        "--quiet",
    ]);

    let metadata = MetadataCommand::new().current_dir(root).no_deps().exec()?;
    // `publish` is `Some` for a member with `publish = false`.
    for member in metadata
        .packages
        .iter()
        .filter(|member| member.publish.is_some())
    {
        package.args(["--exclude", &member.name]);
    }

    run_quietly(
        package.arg("--target-dir").arg(directory.join("made")),
        &[0],
    )
    .map(drop)
}

/// Unpacks all packages into `directory`. Returns their names.
fn unpack(directory: &Path) -> Result<Vec<String>> {
    let made = directory.join("made/package");
    let entries = fs::read_dir(&made).with_context(|| format!("{}", made.display()))?;

    let mut names = Vec::new();
    for file in entries
        .flatten()
        .map(|entry| entry.file_name().to_string_lossy().into_owned())
    {
        let Some(name) = file.strip_suffix(&format!("-{VERSION}.crate")) else {
            continue;
        };
        // `-m` gives the files the current time. Packages date them to 2006, so cargo would not compile them again.
        run_quietly(
            Command::new("tar")
                .current_dir(directory)
                .arg("-xmf")
                .arg(made.join(&file)),
            &[0],
        )?;
        names.push(name.to_owned());
    }

    names.sort();
    Ok(names)
}

/// Returns a workspace manifest in which the unpacked packages depend on each other, not on published versions.
fn manifest(names: &[String]) -> String {
    let mut text =
        "[workspace]\nresolver = \"3\"\nmembers = [\"quipu*\"]\n\n[patch.crates-io]\n".to_owned();
    for name in names {
        let _ = writeln!(text, "{name} = {{ path = \"{name}-{VERSION}\" }}");
    }
    text
}

/// Returns a `cargo install` command that puts the program into `directory/bin`. The caller adds the source.
fn cargo_install(directory: &Path) -> Command {
    let mut install = cargo(directory);
    install
        .args(["install", "--locked", "--quiet", "--root"])
        .arg(directory)
        .env("CARGO_TARGET_DIR", directory.join("target"));
    install
}

/// Runs the README's first command, a lesson, the export of the course, and a server with the installed program.
fn smoke_test(root: &Path, directory: &Path) -> Result<()> {
    readme::check_examples(root, &directory.join("bin/quipu"), directory)?;

    let quipu = || {
        let mut quipu = Command::new(directory.join("bin/quipu"));
        quipu.current_dir(directory);
        quipu
    };
    run_quietly(
        quipu().args(["learn", "fixed-point", "--seeds", "20", "--no-progress"]),
        &[0],
    )?;
    run_quietly(quipu().args(["learn", "--html", "course"]), &[0])?;
    serve_and_ping(quipu().arg("serve"))
}

/// Starts a server, sends `PING` to the port in its log, and kills it. Fails unless the reply is `PONG`.
fn serve_and_ping(serve: &mut Command) -> Result<()> {
    let started = serve.stdin(Stdio::null()).stderr(Stdio::piped()).spawn();
    let mut server = started.context("cannot start `quipu serve`")?;

    let port = server.stderr.take().and_then(|log| {
        let mut lines = BufReader::new(log).lines().map_while(Result::ok);
        let port = lines.find_map(|line| listening_port(&line))?;
        // The pipe must stay open while the server runs.
        Some((port, lines))
    });
    let reply = port.map(|(port, _log)| send_ping(port));
    let _ = server.kill();
    let _ = server.wait();

    let reply = reply.context("`quipu serve` has not logged its port")?;
    let reply = reply.context("`quipu serve` does not answer PING")?;
    ensure!(
        reply == "+PONG\r\n",
        "`quipu serve` answers PING with {reply:?}"
    );
    Ok(())
}

/// Returns the port in a log line such as `paris listens on 127.0.0.1:6379`.
fn listening_port(line: &str) -> Option<u16> {
    let (_, address) = line.split_once(" listens on ")?;
    address.rsplit(':').next()?.parse().ok()
}

fn send_ping(port: u16) -> std::io::Result<String> {
    let mut client = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
    client.set_read_timeout(Some(Duration::from_secs(10)))?;
    client.write_all(b"PING\r\n")?;

    let mut reply = [0; 7];
    client.read_exact(&mut reply)?;
    Ok(String::from_utf8_lossy(&reply).into_owned())
}
