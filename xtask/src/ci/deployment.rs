//! Step `deployment`: builds the Debian package, and runs the scenarios of `tests/deployment`.
//!
//! They need Linux, and root or `sudo` without a password, for namespaces. They change no file of this machine.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use crate::ci::QUIPU;
use crate::command::{in_parallel, run_quietly};
use crate::dirs;
use crate::release::debian::Packager;
use crate::release::previous;
use crate::tools::{
    GIT, NATS_STRICT, PYTHON, PYTHON_CLIENTS, Tool, path_with_tools, python_program,
};

pub(super) const TOOLS: &[Tool] = if cfg!(target_os = "linux") {
    LINUX_TOOLS
} else {
    &[]
};

const LINUX_TOOLS: &[Tool] = &[
    GIT,
    NATS_STRICT,
    PYTHON,
    PYTHON_CLIENTS,
    Tool::Debian("dpkg-deb", "dpkg"),
    Tool::Debian("ip", "iproute2"),
    Tool::Debian("strip", "binutils"),
    Tool::Debian("systemd-analyze", "systemd"),
    Tool::Debian("unshare", "util-linux"),
    Tool::Unpacked("prometheus", "prometheus"),
];

const SCENARIOS: [&str; 5] = ["package", "kubernetes", "compose", "upgrade", "shards"];

/// Runs all scenarios. The package of the earlier release has today's program, which the step `upgrade` makes up for.
pub(super) fn check(root: &Path) -> Result<()> {
    run(root, "deployment", &SCENARIOS, false)
}

/// Step `long-deployment`: uses more keys, machines and ranges, and upgrades from the program of the latest release.
pub(super) fn check_long(root: &Path) -> Result<()> {
    run(
        root,
        "long-deployment",
        &["package", "upgrade", "shards"],
        true,
    )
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
    let package = packager.build()?;
    let released_program = if is_long {
        previous::latest_program(root)?
    } else {
        program.clone()
    };
    let released = Packager {
        program: &released_program,
        ..packager
    }
    .build_released()?;

    // The scenarios mostly wait.
    let results = in_parallel(scenarios, 2, |scenario| {
        let mut test = Command::new(python_program(root, "python", "python"));
        test.env("PATH", path_with_tools(root)?)
            .arg(root.join("tests/deployment/run.py"))
            .arg(scenario)
            .args(is_long.then_some("--long"));
        for (flag, path) in [
            ("--quipu", &program),
            ("--package", &package),
            ("--released-package", &released),
        ] {
            test.arg(flag).arg(path);
        }
        print!("{}", run_quietly(&mut test, &[0])?.printed);
        anyhow::Ok(())
    });
    results.into_iter().collect::<Result<()>>()?;
    dirs::remove(&directory)
}
