//! Steps `packages` and `install`: install `quipu` as its users do, and try what the README shows.
//!
//! Both install outside the checkout. A file that is missing from a package, or that a crate reads from a folder beside
//! it, is found there.

use std::collections::hash_map::DefaultHasher;
use std::fmt::Write as _;
use std::fs;
use std::hash::{Hash, Hasher};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use cargo_metadata::MetadataCommand;

use crate::ci::readme;
use crate::command::{cargo, run_quietly};

/// All packages have the version of the workspace.
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// An empty folder outside the checkout, which is deleted when this value is dropped.
///
/// Each checkout has its own, always with the same path. Otherwise, the compiler's results would pile up.
struct Folder(PathBuf);

impl Folder {
    fn new(root: &Path, name: &str) -> Result<Self, String> {
        let mut hasher = DefaultHasher::new();
        root.hash(&mut hasher);
        let folder = Self(std::env::temp_dir().join(format!("quipu-{name}-{:x}", hasher.finish())));
        folder.delete();
        fs::create_dir_all(&folder.0)
            .map_err(|error| format!("{}: {error}", folder.0.display()))?;
        Ok(folder)
    }

    fn delete(&self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        self.delete();
    }
}

/// Installs `quipu` from its packages, unoptimized. The dependencies that the tests have compiled are used again.
pub(crate) fn check(root: &Path) -> Result<(), String> {
    readme::check_with_cargo(root)?;
    let folder = Folder::new(root, "packages")?;
    let place = folder.0.as_path();
    make_packages(root, place)?;
    let written = fs::write(place.join("Cargo.toml"), manifest(&unpack(place)?))
        .and_then(|()| fs::copy(root.join("Cargo.lock"), place.join("Cargo.lock")));
    written.map_err(|error| format!("{}: {error}", place.display()))?;
    // The lock file keeps its versions, and loses the members that are not published.
    run_quietly(
        cargo(place).args(["update", "--workspace", "--offline"]),
        &[0],
    )?;
    let source = format!("quipu-{VERSION}");
    install(
        root,
        place,
        &["--path", &source, "--bin", "quipu", "--debug", "--offline"],
    )?;
    try_out(root, place)
}

/// Installs `quipu` from a git repository, optimized.
pub(crate) fn check_git(root: &Path) -> Result<(), String> {
    let folder = Folder::new(root, "install")?;
    let place = folder.0.as_path();
    let clone = place.join("clone");
    run_quietly(
        Command::new("git")
            .args(["clone", "--quiet"])
            .arg(root)
            .arg(&clone),
        &[0],
    )?;
    install(
        root,
        place,
        &["--git", &format!("file://{}", clone.display()), "quipu"],
    )?;
    let program = place.join("bin/quipu");
    let size = fs::metadata(&program)
        .map_err(|error| format!("{}: {error}", program.display()))?
        .len();
    println!("the installed program has {:.1} MB", size as f64 / 1e6);
    try_out(root, place)
}

fn make_packages(root: &Path, place: &Path) -> Result<(), String> {
    let mut package = cargo(root);
    package.args([
        "package",
        "--workspace",
        "--no-verify",
        "--allow-dirty",
        "--offline",
        "--quiet",
    ]);
    let metadata = MetadataCommand::new()
        .current_dir(root)
        .no_deps()
        .exec()
        .map_err(|error| error.to_string())?;
    for member in metadata
        .packages
        .iter()
        .filter(|member| member.publish.is_some())
    {
        package.args(["--exclude", &member.name]);
    }
    run_quietly(package.arg("--target-dir").arg(place.join("made")), &[0]).map(drop)
}

/// Unpacks all packages into `place`. Returns their names.
fn unpack(place: &Path) -> Result<Vec<String>, String> {
    let made = place.join("made/package");
    let entries = fs::read_dir(&made).map_err(|error| format!("{}: {error}", made.display()))?;
    let mut names = Vec::new();
    for file in entries
        .flatten()
        .map(|entry| entry.file_name().to_string_lossy().into_owned())
    {
        let Some(name) = file.strip_suffix(&format!("-{VERSION}.crate")) else {
            continue;
        };
        // `m`: the files are new. Packages say that they are from 2006, and cargo would not compile them again.
        run_quietly(
            Command::new("tar")
                .current_dir(place)
                .arg("-xmf")
                .arg(made.join(&file)),
            &[0],
        )?;
        names.push(name.to_owned());
    }
    names.sort();
    Ok(names)
}

/// A workspace of the unpacked packages, in which they find each other instead of published ones.
fn manifest(names: &[String]) -> String {
    let mut text =
        "[workspace]\nresolver = \"3\"\nmembers = [\"quipu*\"]\n\n[patch.crates-io]\n".to_owned();
    for name in names {
        let _ = writeln!(text, "{name} = {{ path = \"{name}-{VERSION}\" }}");
    }
    text
}

/// Runs `cargo install`. The program is then in `place/bin`.
fn install(root: &Path, place: &Path, source: &[&str]) -> Result<(), String> {
    let mut install = cargo(place);
    install
        .args(["install", "--locked", "--quiet", "--root"])
        .arg(place)
        .args(source);
    // Intermediate results go to the folder of the other steps, the programs to another one.
    install
        .env("CARGO_BUILD_BUILD_DIR", root.join("target"))
        .env("CARGO_TARGET_DIR", place.join("target"));
    // As for the dependencies of the other steps, which are then used again.
    install.env("CARGO_PROFILE_DEV_DEBUG", "none");
    run_quietly(&mut install, &[0]).map(drop)
}

/// Does with the installed program what the README shows first.
fn try_out(root: &Path, place: &Path) -> Result<(), String> {
    readme::check_first_test(root, &place.join("bin/quipu"), place)?;
    let quipu = || {
        let mut quipu = Command::new(place.join("bin/quipu"));
        quipu.current_dir(place);
        quipu
    };
    run_quietly(
        quipu().args(["learn", "fixed-point", "--seeds", "20", "--no-progress"]),
        &[0],
    )?;
    run_quietly(quipu().args(["learn", "--html", "course"]), &[0])?;
    ping(quipu().arg("serve"))
}

/// Starts a server, and sends `PING` to the port that it names.
fn ping(serve: &mut Command) -> Result<(), String> {
    let started = serve.stdin(Stdio::null()).stderr(Stdio::piped()).spawn();
    let mut server = started.map_err(|error| format!("cannot start `quipu serve`: {error}"))?;
    let reply = server.stderr.take().map_or(Ok(String::new()), |printed| {
        let mut lines = BufReader::new(printed).lines().map_while(Result::ok);
        let port = lines.find_map(|line| {
            line.split_once(" listens on ")?
                .1
                .rsplit(':')
                .next()?
                .parse()
                .ok()
        });
        ask(port.unwrap_or_default())
    });
    let _ = server.kill();
    let _ = server.wait();
    match reply {
        Ok(reply) if reply == "+PONG\r\n" => Ok(()),
        other => Err(format!("`quipu serve` answers PING with {other:?}")),
    }
}

fn ask(port: u16) -> std::io::Result<String> {
    let mut client = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
    client.set_read_timeout(Some(Duration::from_secs(10)))?;
    client.write_all(b"PING\r\n")?;
    let mut reply = [0; 7];
    client.read_exact(&mut reply)?;
    Ok(String::from_utf8_lossy(&reply).into_owned())
}
