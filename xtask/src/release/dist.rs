//! `cargo xtask dist`: builds the files of a release in `target/dist`.
//!
//! | file | content |
//! |---|---|
//! | `quipu-VERSION-ARCHITECTURE-linux.tar.gz` | the stripped program, the manual, the licenses and `deploy/` |
//! | `quipu_VERSION_ARCHITECTURE.deb` | the same as a Debian package with a systemd service |
//! | `quipu-crdt-VERSION.tgz` | the npm package, which installs without Rust |
//! | `image/` | the program with a `Dockerfile` that needs no compiler |
//!
//! `cargo xtask dist --try` installs the package in a fresh Debian root directory, and starts the server there.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use super::debian::{Packager, architecture, bootstrap, remove_root};
use super::files::{copy_docs, copy_program, write};
use crate::ci::build_release;
use crate::command::run;
use crate::dirs;
use crate::js::npm;
use crate::tools::ensure_programs;

/// The shell commands that test the package in a fresh Debian.
const SMOKE_TEST: &str = "\
set -e
dpkg --install /tmp/quipu.deb
quipu --version
getent passwd quipu
quipu init paris tokyo oslo --dir /tmp/cluster
quipu serve --port 16379 --data /tmp/data --site trial &
for attempt in $(seq 100); do
    quipu members --server 127.0.0.1:16379 && break
    sleep 0.1
done
quipu members --server 127.0.0.1:16379 > /dev/null
kill $!
wait
dpkg --purge quipu
test ! -e /usr/bin/quipu
";

/// Deletes `target/dist`, builds all files in it anew, and returns a list of their paths and sizes.
pub(crate) fn make(root: &Path) -> Result<String> {
    ensure_programs(&[("strip", "binutils"), ("dpkg-deb", "dpkg")])?;
    npm::build(root)?;
    build_release(root)?;

    let release = Release::new(root)?;
    let directory = &release.directory;
    let _ = fs::remove_dir_all(directory);
    let files = [
        release.build_archive()?,
        release.build_debian_package()?,
        npm::pack(root, directory)?,
        release.build_image_directory()?,
    ];

    let mut printed = String::new();
    for file in files {
        let path = file.strip_prefix(root).unwrap_or(&file).display();
        let _ = match fs::metadata(&file) {
            Ok(metadata) if metadata.is_file() => {
                writeln!(printed, "{path} ({:.1} MB)", metadata.len() as f64 / 1e6)
            }
            _ => writeln!(printed, "{path}"),
        };
    }
    Ok(printed)
}

/// Builds all files, and tests the package in a fresh Debian root directory.
pub(crate) fn make_and_try(root: &Path) -> Result<String> {
    let printed = make(root)?;
    ensure_programs(&[("debootstrap", "debootstrap")])?;
    let release = Release::new(root)?;
    let debian = release.directory.join("debian");
    bootstrap(&debian, &[])?;

    let result = fs::copy(release.debian_package_path(), debian.join("tmp/quipu.deb"))
        .context("cannot copy the package")
        .and_then(|_| {
            run(Command::new("chroot")
                .arg(&debian)
                .args(["sh", "-c", SMOKE_TEST]))
        });
    remove_root(&debian)?;
    result.map(|()| printed)
}

/// The paths and the version from which the files of a release are built.
struct Release<'a> {
    root: &'a Path,
    program: PathBuf,
    directory: PathBuf,
    version: &'static str,
    architecture: String,
}

impl<'a> Release<'a> {
    fn new(root: &'a Path) -> Result<Self> {
        Ok(Self {
            root,
            program: root.join("target/release/quipu"),
            directory: root.join("target/dist"),
            version: env!("CARGO_PKG_VERSION"),
            architecture: architecture()?,
        })
    }

    fn debian_package_path(&self) -> PathBuf {
        self.directory
            .join(format!("quipu_{}_{}.deb", self.version, self.architecture))
    }

    fn build_debian_package(&self) -> Result<PathBuf> {
        let packager = Packager {
            root: self.root,
            program: &self.program,
            directory: &self.directory,
            compression: "xz",
        };
        packager.build()
    }

    fn build_archive(&self) -> Result<PathBuf> {
        let name = format!("quipu-{}-{}-linux", self.version, self.architecture);
        let content = self.directory.join(&name);
        copy_program(&self.program, &content)?;
        copy_docs(self.root, &content)?;

        let file = self.directory.join(format!("{name}.tar.gz"));
        let mut tar = Command::new("tar");
        tar.args(["--create", "--gzip", "--owner=0", "--group=0", "--file"])
            .arg(&file);
        run(tar.arg("--directory").arg(&self.directory).arg(&name))?;

        dirs::remove(&content)?;
        Ok(file)
    }

    /// Writes the program and a `Dockerfile` that only copies it into `image/`, and returns that directory.
    fn build_image_directory(&self) -> Result<PathBuf> {
        let directory = self.directory.join("image");
        copy_program(&self.program, &directory)?;

        let file = fs::read_to_string(self.root.join("deploy/Dockerfile"))
            .context("cannot read deploy/Dockerfile")?;
        // Keep only the last stage. The first one compiles the program.
        let last = file
            .rsplit_once("\nFROM ")
            .context("deploy/Dockerfile has one stage")?
            .1;
        let text = format!(
            "# docker build --tag quipu .\nFROM {}",
            last.replace(
                "COPY --from=build /quipu/target/release/quipu",
                "COPY quipu"
            )
        );
        write(&directory.join("Dockerfile"), &text, 0o644)?;
        Ok(directory)
    }
}
