//! The Debian package. Its unit and its maintainer scripts are in `deploy/`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use super::files::{copy, copy_docs, copy_program, write};
use crate::command::run_quietly;
use crate::dirs;
use crate::tools::env_as_root;

const UNIT: &str = "usr/lib/systemd/system/quipu.service";
const SCRIPTS: [&str; 3] = ["postinst", "prerm", "postrm"];

/// The builder of packages with one program.
pub(crate) struct Packager<'a> {
    pub(crate) root: &'a Path,
    pub(crate) program: &'a Path,
    /// The directory in which the packages are written.
    pub(crate) directory: &'a Path,
    /// A compression of `dpkg-deb`, such as `xz` or `none`.
    pub(crate) compression: &'a str,
}

impl Packager<'_> {
    /// Builds today's package, and returns its path.
    pub(crate) fn build(&self) -> Result<PathBuf> {
        self.pack(env!("CARGO_PKG_VERSION"), "deploy/debian", |content| {
            copy_docs(self.root, &content.join("usr/share/doc/quipu"))?;
            let unit = fs::read_to_string(self.root.join("deploy/quipu.service"))
                .context("cannot read deploy/quipu.service")?;
            // Drop the unit's first line, a comment on how to install it by hand.
            let (_, unit) = unit.split_once('\n').unwrap_or_default();
            write(
                &content.join(UNIT),
                &unit.replace("/usr/local/bin", "/usr/bin"),
                0o644,
            )
        })
    }

    /// Builds a package with the unit, the settings and the scripts of an earlier release, to test an upgrade.
    pub(crate) fn build_released(&self, version: &str) -> Result<PathBuf> {
        let directory = format!("tests/deployment/released/{version}");
        self.pack(version, &directory, |content| {
            let released = self.root.join(&directory);
            copy(&released.join("quipu.service"), &content.join(UNIT))
        })
    }

    /// Packs the program, the maintainer scripts of the directory `scripts`, and the files that `add_files` adds.
    fn pack(
        &self,
        version: &str,
        scripts: &str,
        add_files: impl Fn(&Path) -> Result<()>,
    ) -> Result<PathBuf> {
        let content = self.directory.join("package");
        copy_program(self.program, &content.join("usr/bin"))?;
        add_files(&content)?;
        for name in SCRIPTS {
            let path = self.root.join(scripts).join(name);
            let text = fs::read_to_string(&path)
                .with_context(|| format!("cannot read {}", path.display()))?;
            write(&content.join("DEBIAN").join(name), &text, 0o755)?;
        }
        write(
            &content.join("DEBIAN/control"),
            &self.control_file(version, &content)?,
            0o644,
        )?;

        let file = self
            .directory
            .join(format!("quipu_{version}_{}.deb", architecture()?));
        let mut pack = Command::new("dpkg-deb");
        pack.args(["--build", "--root-owner-group", "-Z", self.compression]);
        run_quietly(pack.arg(&content).arg(&file), &[0])?;

        dirs::remove(&content)?;
        Ok(file)
    }

    /// Returns the text of `DEBIAN/control` for a package with the files in `content`.
    fn control_file(&self, version: &str, content: &Path) -> Result<String> {
        let mut measure = Command::new("du");
        measure
            .args(["--summarize", "--block-size=1K"])
            .arg(content);
        let size = run_quietly(&mut measure, &[0])?.printed;
        let size = size.split_whitespace().next().unwrap_or_default();

        Ok(format!(
            "Package: quipu\n\
             Version: {version}\n\
             Architecture: {}\n\
             Maintainer: Quipu <quipu@localhost>\n\
             Installed-Size: {size}\n\
             Depends: libc6 (>= {}), libgcc-s1, passwd\n\
             Section: database\n\
             Priority: optional\n\
             Description: Redis-compatible server in which every site accepts writes\n \
              Counters, sets, hashes, lists and locks add up at all sites, however the network behaves.\n \
              The program also tests distributed systems for lost and repeated updates.\n",
            architecture()?,
            self.oldest_libc()?
        ))
    }

    /// Returns the oldest version of libc that has all symbols that the program imports.
    fn oldest_libc(&self) -> Result<String> {
        let mut list = Command::new("objdump");
        let symbols = run_quietly(list.arg("--dynamic-syms").arg(self.program), &[0])?;

        let versions = symbols.printed.split("GLIBC_").skip(1).filter_map(|rest| {
            let numbers = rest
                .split(|ch: char| !ch.is_ascii_digit() && ch != '.')
                .next()?;
            let (major, minor) = numbers.split_once('.')?;
            Some((
                major.parse::<u32>().ok()?,
                minor.split('.').next()?.parse::<u32>().ok()?,
            ))
        });
        let (major, minor) = versions.max().context("the program does not use libc")?;
        Ok(format!("{major}.{minor}"))
    }
}

/// Installs a minimal Debian with further packages into a directory, from this machine's mirror and Debian release.
pub(crate) fn bootstrap(directory: &Path, packages: &[&str]) -> Result<()> {
    let list = [
        "indextargets",
        "--format",
        "$(REPO_URI) $(CODENAME)",
        "Created-By: Packages",
    ];
    let sources = run_quietly(Command::new("apt-get").args(list), &[0])?.printed;
    // Skip suites such as `bookworm-updates` and `bookworm-security`, which have only some packages.
    let mut sources = sources.lines().filter_map(|line| line.split_once(' '));
    let (mirror, codename) = sources
        .find(|(_, codename)| !codename.contains('-'))
        .context("apt has no source of Debian")?;

    println!("installing Debian {codename} in {}", directory.display());
    remove_root(directory)?;
    let mut bootstrap = env_as_root();
    bootstrap.args(["debootstrap", "--variant=minbase"]);
    if !packages.is_empty() {
        bootstrap.arg(format!("--include={}", packages.join(",")));
    }
    run_quietly(bootstrap.arg(codename).arg(directory).arg(mirror), &[0]).map(drop)
}

/// Deletes a directory of [`bootstrap`], whose files belong to root.
pub(crate) fn remove_root(directory: &Path) -> Result<()> {
    let mut remove = env_as_root();
    remove.args(["rm", "--recursive", "--force", "--one-file-system"]);
    run_quietly(remove.arg(directory), &[0]).map(drop)
}

/// Returns Debian's name for the architecture of this machine.
pub(super) fn architecture() -> Result<String> {
    let printed = run_quietly(Command::new("dpkg").arg("--print-architecture"), &[0])?.printed;
    Ok(printed.trim().to_owned())
}
