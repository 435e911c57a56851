//! Step `deployment`: builds the Debian package, and runs the scenarios of `tests/deployment`.
//!
//! They need Linux, and root or `sudo` without a password, for namespaces. They change no file of this machine.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use crate::ci::QUIPU;
use crate::command::{in_parallel, run_quietly};
use crate::dirs;
use crate::release::debian::{Packager, bootstrap, remove_root};
use crate::release::previous;
use crate::tools::{
    GIT, NATS_STRICT, NODE, NPM, PYTHON, PYTHON_CLIENTS, Tool, ensure_programs, path_with_tools,
    python_program,
};

pub(super) const TOOLS: &[Tool] = if cfg!(target_os = "linux") {
    LINUX_TOOLS
} else {
    &[]
};

const LINUX_TOOLS: &[Tool] = &[
    GIT,
    NATS_STRICT,
    NODE,
    NPM,
    PYTHON,
    PYTHON_CLIENTS,
    Tool::Debian("dpkg-deb", "dpkg"),
    Tool::Debian("ip", "iproute2"),
    Tool::Debian("strip", "binutils"),
    Tool::Debian("systemd-analyze", "systemd"),
    Tool::Debian("unshare", "util-linux"),
    Tool::NpmPackage("ioredis@5.11.1"),
    Tool::Unpacked("prometheus", "prometheus"),
];

/// The root directory of the machines with systemd.
const DEBIAN: &str = "target/debian-with-systemd";

/// Runs the scenarios that need no systemd.
pub(super) fn check(root: &Path) -> Result<()> {
    run(
        root,
        "deployment",
        &["package", "kubernetes", "compose", "shards"],
        false,
    )
}

/// Step `long-deployment`: runs the service under the real systemd, in a fresh Debian, and uses more keys and ranges.
pub(super) fn check_long(root: &Path) -> Result<()> {
    let scenarios = ["cluster", "upgrade", "dynamic_user", "starts", "shards"];
    run(root, "long-deployment", &scenarios, true)
}

fn run(root: &Path, step: &str, scenarios: &[&str], is_long: bool) -> Result<()> {
    if !cfg!(target_os = "linux") {
        println!("NOT RUN: this step needs the namespaces of Linux");
        return Ok(());
    }

    let (program, directory) = (root.join(QUIPU), dirs::scratch(root, step)?);
    let packager = Packager {
        root,
        program: &program,
        directory: &directory,
        compression: "none",
    };
    let mut inputs = vec![
        ("--quipu", program.clone()),
        ("--package", packager.build()?),
    ];
    if is_long {
        inputs.extend(inputs_for_systemd(&packager)?);
    }

    // The scenarios mostly wait.
    let results = in_parallel(scenarios, 2, |scenario| {
        let mut test = Command::new(python_program(root, "python", "python"));
        test.env("PATH", path_with_tools(root)?)
            .arg(root.join("tests/deployment/run.py"))
            .arg(scenario)
            .args(is_long.then_some("--long"));
        for (flag, path) in &inputs {
            test.arg(flag).arg(path);
        }
        print!("{}", run_quietly(&mut test, &[0])?.printed);
        anyhow::Ok(())
    });
    if is_long {
        remove_root(&root.join(DEBIAN))?;
    }
    results.into_iter().collect::<Result<()>>()?;
    dirs::remove(&directory)
}

/// Installs a Debian with systemd, and builds the earlier packages, which both have the program of the latest release.
/// Returns the flags of the scenarios for these files.
fn inputs_for_systemd(packager: &Packager<'_>) -> Result<[(&'static str, PathBuf); 3]> {
    ensure_programs(&[
        ("debootstrap", "debootstrap"),
        ("systemd-nspawn", "systemd-container"),
    ])?;
    let debian = packager.root.join(DEBIAN);
    // With `libnss-systemd`, as on a usual Debian, a running dynamic user keeps `useradd` from taking its name.
    bootstrap(&debian, &["systemd", "libnss-systemd", "sudo"])?;

    let program = previous::latest_program(packager.root)?;
    let released = Packager {
        program: &program,
        ..*packager
    };
    Ok([
        ("--debian", debian),
        ("--previous-package", released.build_released("0.1.8")?),
        ("--dynamic-user-package", released.build_released("0.1.7")?),
    ])
}
