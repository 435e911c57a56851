//! `cargo xtask clients`: runs popular packages that use Redis with `quipu serve`, and prints the table of `docs/server/compatibility.md`.
//!
//! Each package has a script in `crates/quipu/tests/packages`. It runs once with one site, and once with two linked ones. A
//! script begins with the package's name and its use.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::Duration;

use crate::command::{answers_version, run};
use crate::steps::{QUIPU, build_quipu};

const SCRIPTS: &str = "crates/quipu/tests/packages";

/// Longest time of one script, in seconds. The first run of a Python script also installs its packages.
const PATIENCE: u32 = 120;

/// The use of one package.
struct Script {
    language: &'static str,
    /// The path below the folder of all scripts.
    path: PathBuf,
    package: String,
    purpose: String,
}

/// Runs the scripts whose names contain one of the words, or all of them, and returns the table.
pub(crate) fn table(root: &Path, words: &[&str]) -> Result<String, String> {
    for program in ["node", "npm", "python3"] {
        if !answers_version(program, &[]) {
            return Err(format!("{program}: missing"));
        }
    }
    build_quipu(root)?;
    let folder = root.join("target/clients");
    install(root, &folder)?;
    let scripts = scripts(&folder, words)?;
    let both = thread::scope(|scope| {
        let [one, two] = [1, 2].map(|sites| {
            let (scripts, folder) = (&scripts, &folder);
            scope.spawn(move || results(root, folder, scripts, sites))
        });
        [one, two].map(|thread| thread.join().unwrap_or_else(|_| Err("a thread has ended early".to_owned())))
    });
    let [one, two] = both;
    let mut table = String::new();
    let mut language = "";
    for ((script, one), two) in scripts.iter().zip(one?).zip(two?) {
        if script.language != language {
            language = script.language;
            let _ = write!(table, "\n| {language} | used for | one site | two sites |\n|---|---|---|---|\n");
        }
        let _ = writeln!(table, "| {} | {} | {one} | {two} |", script.package, script.purpose);
    }
    Ok(table)
}

/// Copies the scripts, because Node looks for packages beside them, and installs what they need.
pub(crate) fn install(root: &Path, folder: &Path) -> Result<(), String> {
    let failed = |error: std::io::Error| format!("cannot copy the scripts: {error}");
    for language in ["javascript", "python"] {
        let to = folder.join(language);
        fs::create_dir_all(&to).map_err(failed)?;
        for entry in fs::read_dir(root.join(SCRIPTS).join(language)).map_err(failed)? {
            let entry = entry.map_err(failed)?;
            // Linters leave folders.
            if entry.path().is_file() {
                fs::copy(entry.path(), to.join(entry.file_name())).map_err(failed)?;
            }
        }
    }
    let npm = ["install", "--no-audit", "--no-fund", "--no-package-lock", "--loglevel=error"];
    run(Command::new("npm").current_dir(folder.join("javascript")).args(npm))?;
    if !uv(folder).exists() {
        run(Command::new("python3").current_dir(folder).args(["-m", "venv", "tools"]))?;
        run(Command::new(folder.join("tools/bin/pip")).args(["install", "--quiet", "uv"]))?;
    }
    Ok(())
}

/// The program that runs a Python script with the packages that its first lines name.
fn uv(folder: &Path) -> PathBuf {
    folder.join("tools/bin/uv")
}

/// Finds the scripts, in alphabetical order of their packages.
fn scripts(folder: &Path, words: &[&str]) -> Result<Vec<Script>, String> {
    let mut scripts = Vec::new();
    for language in ["Python", "JavaScript"] {
        let entries =
            fs::read_dir(folder.join(language.to_lowercase())).map_err(|error| error.to_string())?;
        let first = scripts.len();
        for path in entries.filter_map(|entry| Some(entry.ok()?.path())).filter(|path| path.is_file()) {
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            if words.is_empty() || words.iter().any(|word| name.contains(word)) {
                scripts.extend(read(path, language));
            }
        }
        scripts[first..].sort_by_key(|script| script.package.to_lowercase());
    }
    Ok(scripts)
}

/// Reads the first lines of a script. Returns `None` for other files.
fn read(path: PathBuf, language: &'static str) -> Option<Script> {
    let text = fs::read_to_string(&path).ok()?;
    let marks = |line: &'_ str| line.trim_matches(|letter| "#/\" ".contains(letter)).to_owned();
    let mut lines = text.lines().take_while(|line| line.starts_with(['#', '/', '"'])).map(marks);
    let title = lines.find(|line| line.contains(": "))?;
    let (package, purpose) = title.split_once(": ")?;
    Some(Script { language, path, package: package.to_owned(), purpose: purpose.to_owned() })
}

/// Runs each script with new sites, and returns the results.
fn results(root: &Path, folder: &Path, scripts: &[Script], sites: usize) -> Result<Vec<String>, String> {
    let data = folder.join(format!("{sites}-sites"));
    let _ = fs::remove_dir_all(&data);
    fs::create_dir_all(&data).map_err(|error| format!("cannot create {}: {error}", data.display()))?;
    let first = Site::start(root, &data, "paris", &[])?;
    let peer = ["--peer".to_owned(), format!("127.0.0.1:{}", first.port)];
    let second = if sites > 1 { Some(Site::start(root, &data, "tokyo", &peer)?) } else { None };
    let ports = [first.port, second.as_ref().map_or(first.port, |site| site.port)];
    let mut results = Vec::new();
    for script in scripts {
        ask(ports[0], "FLUSHALL");
        let result = match try_script(folder, script, ports, &data) {
            Ok(()) => "works".to_owned(),
            Err(log) => format!("fails: {}", log.display()),
        };
        println!("{sites}: {}: {result}", script.package);
        results.push(result);
    }
    Ok(results)
}

/// Runs a script. Fails with the file that has its output.
fn try_script(folder: &Path, script: &Script, ports: [u16; 2], data: &Path) -> Result<(), PathBuf> {
    let name = script.path.file_name().unwrap_or_default();
    let log = data.join(name).with_added_extension("log");
    let mut command = command(folder, &script.path, PATIENCE);
    let output = File::create(&log).and_then(|file| Ok((file.try_clone()?, file)));
    let Ok((out, err)) = output else { return Err(log) };
    let urls = ports.map(|port| format!("redis://127.0.0.1:{port}"));
    command.env("REDIS_URL", &urls[0]).env("REDIS_URL2", &urls[1]);
    let status = command.stdin(Stdio::null()).stdout(out).stderr(err).status();
    if status.is_ok_and(|status| status.success()) { Ok(()) } else { Err(log) }
}

/// Returns the command that runs a script for at most so many seconds.
pub(crate) fn command(folder: &Path, script: &Path, seconds: u32) -> Command {
    let mut command = Command::new("timeout");
    command.arg(seconds.to_string());
    if script.extension().is_some_and(|ending| ending == "py") {
        command.arg(uv(folder)).args(["run", "--quiet"]);
    } else {
        command.arg("node");
    }
    command.arg(script).current_dir(script.parent().unwrap_or(folder)).env_remove("VIRTUAL_ENV");
    command
}

/// A running server.
pub(crate) struct Site {
    command: Command,
    child: Child,
    pub(crate) port: u16,
}

impl Drop for Site {
    fn drop(&mut self) {
        self.kill();
    }
}

impl Site {
    /// Starts a server on a free port, and waits until it serves.
    pub(crate) fn start(root: &Path, data: &Path, name: &str, options: &[String]) -> Result<Self, String> {
        Self::start_as(&root.join(QUIPU), data, name, options)
    }

    /// Does the same with another build.
    pub(crate) fn start_as(
        program: &Path,
        data: &Path,
        name: &str,
        options: &[String],
    ) -> Result<Self, String> {
        let free = TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr());
        let port = free.map_err(|error| format!("no free port: {error}"))?.port();
        let mut command = Command::new(program);
        command.args(["serve", "--site", name, "--port", &port.to_string(), "--data"]).arg(data.join(name));
        command.args(options).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        let child =
            command.spawn().map_err(|error| format!("cannot start {}: {error}", program.display()))?;
        let site = Self { command, child, port };
        site.wait()?;
        Ok(site)
    }

    fn wait(&self) -> Result<(), String> {
        for _ in 0..300 {
            if ask(self.port, "PING").starts_with("+PONG") {
                return Ok(());
            }
            thread::sleep(Duration::from_millis(100));
        }
        Err(format!("the server at port {} does not serve", self.port))
    }

    pub(crate) fn kill(&mut self) {
        // It may have ended by itself.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    /// Starts the server again after it was killed.
    pub(crate) fn restart(&mut self) -> Result<(), String> {
        self.child = self.command.spawn().map_err(|error| format!("cannot start {QUIPU}: {error}"))?;
        self.wait()
    }
}

/// Returns the first line of a reply, or an empty text if there is none.
fn ask(port: u16, line: &str) -> String {
    let mut reply = String::new();
    if let Ok(mut stream) = TcpStream::connect(("127.0.0.1", port)) {
        let _ = stream.write_all(format!("{line}\r\n").as_bytes());
        let _ = BufReader::new(stream).read_line(&mut reply);
    }
    reply
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_script_names_its_package_and_its_use() {
        let scripts = scripts(&crate::root().join(SCRIPTS), &[]).unwrap();
        let page = fs::read_to_string(crate::root().join("docs/server/compatibility.md")).unwrap();
        for Script { package, purpose, .. } in &scripts {
            assert!(page.contains(&format!("| {package} | {purpose} |")), "{package}: {purpose}");
        }
        let (tables, _) = page.split_once("\n## ").unwrap();
        assert_eq!(scripts.len(), tables.matches("\n| ").count() - 2);
    }
}
