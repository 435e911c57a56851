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
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use crate::ci::build_release;
use crate::command::{run, run_quietly};
use crate::js::npm;
use crate::tools::ensure_programs;
use crate::{dirs, tree};

/// The manual and the deployment files. They keep their paths, so that links between them work.
const DOCS: [&str; 16] = [
    "ARCHITECTURE.md",
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "LICENSE-APACHE",
    "LICENSE-MIT",
    "README.md",
    "SECURITY.md",
    "bench/README.md",
    "crates/quipu-node/src/nodes/README.md",
    "crates/quipu-server/src/http/protocol.md",
    "deploy",
    "docs",
    "examples/rust-node/README.md",
    "npm/README.md",
    "proofs/README.md",
    "tests/interop/README.md",
];

/// The content of `/etc/quipu.env`, the settings of the service. Only root can read that file.
const SETTINGS: &str = "\
# Settings of the service quipu, one in each line. `quipu serve --help` names them all. Then: systemctl restart quipu
#QUIPU_PORT=6379
#QUIPU_BIND=0.0.0.0
#QUIPU_REQUIREPASS=
#QUIPU_SECRET=
";

const POSTINST: &str = "\
#!/bin/sh
set -e
if [ \"$1\" = configure ] && [ -d /run/systemd/system ]; then
    systemctl daemon-reload
    systemctl enable quipu
    systemctl restart quipu
fi
";

const PRERM: &str = "\
#!/bin/sh
set -e
if [ \"$1\" = remove ] && [ -d /run/systemd/system ]; then
    systemctl disable --now quipu
fi
";

const POSTRM: &str = "\
#!/bin/sh
set -e
[ ! -d /run/systemd/system ] || systemctl daemon-reload
if [ \"$1\" = purge ] && [ -d /var/lib/quipu ]; then
    echo 'quipu: /var/lib/quipu still has the data; delete the directory if nobody needs it'
fi
";

/// The shell commands that test the package in a fresh Debian.
const SMOKE_TEST: &str = "\
set -e
dpkg --install /tmp/quipu.deb
quipu --version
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

    // Use the same mirror and Debian release as this machine.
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

    println!("installing Debian {codename} in {}", debian.display());
    let mut bootstrap = Command::new("debootstrap");
    bootstrap
        .args(["--variant=minbase", codename])
        .arg(&debian)
        .arg(mirror);
    run_quietly(&mut bootstrap, &[0])?;

    let result = fs::copy(release.debian_package_path(), debian.join("tmp/quipu.deb"))
        .context("cannot copy the package")
        .and_then(|_| {
            run(Command::new("chroot")
                .arg(&debian)
                .args(["sh", "-c", SMOKE_TEST]))
        });
    let _ = fs::remove_dir_all(&debian);
    result.map(|()| printed)
}

/// The paths and the version from which the files of a release are built.
struct Release<'a> {
    root: &'a Path,
    directory: PathBuf,
    version: &'static str,
    architecture: String,
}

impl<'a> Release<'a> {
    fn new(root: &'a Path) -> Result<Self> {
        let architecture =
            run_quietly(Command::new("dpkg").arg("--print-architecture"), &[0])?.printed;
        Ok(Self {
            root,
            directory: root.join("target/dist"),
            version: env!("CARGO_PKG_VERSION"),
            architecture: architecture.trim().to_owned(),
        })
    }

    /// Copies the stripped program into a directory.
    fn copy_program(&self, directory: &Path) -> Result<()> {
        dirs::create(directory)?;
        let mut strip = Command::new("strip");
        run(strip
            .arg("-o")
            .arg(directory.join("quipu"))
            .arg(self.root.join("target/release/quipu")))
    }

    /// Copies the manual and the deployment files into a directory.
    fn copy_docs(&self, directory: &Path) -> Result<()> {
        DOCS.iter()
            .try_for_each(|path| copy(&self.root.join(path), &directory.join(path)))
    }

    fn build_archive(&self) -> Result<PathBuf> {
        let name = format!("quipu-{}-{}-linux", self.version, self.architecture);
        let content = self.directory.join(&name);
        self.copy_program(&content)?;
        self.copy_docs(&content)?;

        let file = self.directory.join(format!("{name}.tar.gz"));
        let mut tar = Command::new("tar");
        tar.args(["--create", "--gzip", "--owner=0", "--group=0", "--file"])
            .arg(&file);
        run(tar.arg("--directory").arg(&self.directory).arg(&name))?;

        dirs::remove(&content)?;
        Ok(file)
    }

    fn debian_package_path(&self) -> PathBuf {
        self.directory
            .join(format!("quipu_{}_{}.deb", self.version, self.architecture))
    }

    fn build_debian_package(&self) -> Result<PathBuf> {
        let content = self.directory.join("package");
        self.copy_program(&content.join("usr/bin"))?;
        self.copy_docs(&content.join("usr/share/doc/quipu"))?;

        let unit = fs::read_to_string(self.root.join("deploy/quipu.service"))
            .context("cannot read deploy/quipu.service")?;
        // Drop the unit's first line, a comment on how to install it by hand.
        let unit = unit
            .split_once('\n')
            .unwrap_or_default()
            .1
            .replace("/usr/local/bin", "/usr/bin");
        write(
            &content.join("usr/lib/systemd/system/quipu.service"),
            &unit,
            0o644,
        )?;
        write(&content.join("etc/quipu.env"), SETTINGS, 0o600)?;

        write(&content.join("DEBIAN/conffiles"), "/etc/quipu.env\n", 0o644)?;
        write(&content.join("DEBIAN/postinst"), POSTINST, 0o755)?;
        write(&content.join("DEBIAN/prerm"), PRERM, 0o755)?;
        write(&content.join("DEBIAN/postrm"), POSTRM, 0o755)?;
        write(
            &content.join("DEBIAN/control"),
            &self.control_file(&content)?,
            0o644,
        )?;

        let file = self.debian_package_path();
        let mut pack = Command::new("dpkg-deb");
        run_quietly(
            pack.args(["--build", "--root-owner-group"])
                .arg(&content)
                .arg(&file),
            &[0],
        )?;

        dirs::remove(&content)?;
        Ok(file)
    }

    /// Returns the text of `DEBIAN/control` for a package with the files in `content`.
    fn control_file(&self, content: &Path) -> Result<String> {
        let size = run_quietly(
            Command::new("du")
                .args(["--summarize", "--block-size=1K"])
                .arg(content),
            &[0],
        )?
        .printed;
        let size = size
            .split_whitespace()
            .next()
            .unwrap_or_default()
            .to_owned();

        Ok(format!(
            "Package: quipu\n\
             Version: {}\n\
             Architecture: {}\n\
             Maintainer: Quipu <quipu@localhost>\n\
             Installed-Size: {size}\n\
             Depends: libc6 (>= {}), libgcc-s1\n\
             Section: database\n\
             Priority: optional\n\
             Description: Redis-compatible server in which every site accepts writes\n \
              Counters, sets, hashes, lists and locks add up at all sites, however the network behaves.\n \
              The program also tests distributed systems for lost and repeated updates.\n",
            self.version,
            self.architecture,
            self.oldest_libc()?
        ))
    }

    /// Returns the oldest version of libc that has all symbols that the program imports.
    fn oldest_libc(&self) -> Result<String> {
        let mut list = Command::new("objdump");
        let symbols = run_quietly(
            list.arg("--dynamic-syms")
                .arg(self.root.join("target/release/quipu")),
            &[0],
        )?;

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

    /// Writes the program and a `Dockerfile` that only copies it into `image/`, and returns that directory.
    fn build_image_directory(&self) -> Result<PathBuf> {
        let directory = self.directory.join("image");
        self.copy_program(&directory)?;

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

/// Copies a file, or a directory with its content.
fn copy(from: &Path, to: &Path) -> Result<()> {
    if !from.is_dir() {
        dirs::create(to.parent().unwrap_or(to))?;
        fs::copy(from, to).with_context(|| format!("cannot copy {}", from.display()))?;
        return Ok(());
    }

    for path in tree::entries(from)? {
        copy(&path, &to.join(path.file_name().unwrap_or_default()))?;
    }
    Ok(())
}

/// Writes a file with these Unix permissions, and creates its directory.
fn write(file: &Path, text: &str, mode: u32) -> Result<()> {
    dirs::create(file.parent().unwrap_or(file))?;
    fs::write(file, text)
        .and_then(|()| fs::set_permissions(file, fs::Permissions::from_mode(mode)))
        .with_context(|| format!("cannot write {}", file.display()))
}
