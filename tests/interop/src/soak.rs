//! The CI step `soak`: runs `BullMQ` and rate limiters at a constant rate on two sites, and checks that memory, disk
//! usage and CPU time stay flat.
//!
//! It takes ten minutes. `QUIPU_SOAK_SECONDS` sets another duration.

use std::fs;

use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use quipu_testkit::{Client, scratch_dir};

use crate::clients::scripts::{Language, TARGET, install};
use crate::clients::sites::Site;

const SECONDS: u32 = 600;

/// The run has this many phases. The first is the warm-up, and the last is compared with the second.
const PHASES: usize = 4;

/// The tolerated growth of memory, in bytes. A leak of 40 bytes a job exceeds it.
const MEMORY_GROWTH: f64 = 1e6;

/// The tolerated growth of the data directory and of the CPU time, as factors.
const DISK_GROWTH: f64 = 1.25;
const CPU_GROWTH: f64 = 1.5;

/// The resources of a site at one moment.
#[derive(Clone, Copy)]
struct Sample {
    memory: f64,
    disk: f64,
    cpu_seconds: f64,
}

/// The resource usage of a site in one phase. Buffers and logs grow and shrink in cycles, so a phase records the
/// minimum of memory and the maximum of disk usage.
#[derive(Clone, Copy, Debug)]
struct Phase {
    min_memory: f64,
    max_disk: f64,
    cpu_seconds: f64,
}

pub(crate) fn check(root: &Path) -> Result<()> {
    let seconds = match std::env::var("QUIPU_SOAK_SECONDS") {
        Ok(text) => text.parse().context("QUIPU_SOAK_SECONDS")?,
        Err(_) => SECONDS,
    };

    install(root, &[Language::JavaScript])?;
    let data = scratch_dir(format!("{TARGET}/soak"));

    let program = root.join("target/release/quipu");
    let paris = Site::start(&program, &data, "paris", &[])?;
    let peer = ["--peer".to_owned(), format!("127.0.0.1:{}", paris.port)];
    let tokyo = Site::start(&program, &data, "tokyo", &peer)?;

    let mut load = Language::JavaScript.command(root, "javascript/soak.js", seconds + 60);
    for (name, site) in [("REDIS_URL", &paris), ("REDIS_URL2", &tokyo)] {
        load.env(name, format!("redis://127.0.0.1:{}", site.port));
    }
    let mut load = load
        .arg(seconds.to_string())
        .spawn()
        .context("cannot start node")?;

    let mut sites = [("paris", paris, Vec::new()), ("tokyo", tokyo, Vec::new())];
    let status = loop {
        if let Some(status) = load.try_wait()? {
            break status;
        }
        for (name, site, samples) in &mut sites {
            samples.push(
                sample(site.port, &data.join(*name))
                    .with_context(|| format!("{name} does not answer"))?,
            );
        }
        if sites[0].2.len() % 60 == 0 {
            println!("soak: {} of {seconds} s", sites[0].2.len());
        }
        sleep(Duration::from_secs(1));
    };
    if !status.success() {
        bail!("the load has failed: {status}");
    }

    println!("site   phase   min. memory  max. disk  CPU time");
    let verdicts = sites.map(|(name, _, samples)| {
        let phases = phases(&samples);
        for (number, phase) in (1..).zip(&phases) {
            let memory = phase.min_memory / 1e6;
            let disk = phase.max_disk / 1e6;
            println!(
                "{name}  {number:>5}  {memory:>9.2} MB  {disk:>6.0} MB  {:>6.1} s",
                phase.cpu_seconds
            );
        }
        check_growth(&phases).context(name)
    });
    verdicts.into_iter().collect()
}

/// Reads a site's memory and CPU time from `INFO`, and adds up the files in its data directory.
fn sample(port: u16, directory: &Path) -> Option<Sample> {
    let reply = Client::try_connect(port)
        .ok()?
        .try_request("INFO memory cpu");
    let info = String::from_utf8(reply.ok()?.flatten().ok()?.concat()).ok()?;
    let field = |name: &str| {
        info.lines()
            .find_map(|line| line.strip_prefix(name)?.parse::<f64>().ok())
    };

    // A file can be deleted after it was listed.
    let sizes = fs::read_dir(directory)
        .ok()?
        .filter_map(|file| Some(file.ok()?.metadata().ok()?.len()));
    Some(Sample {
        memory: field("allocator_allocated:")?,
        disk: sizes.sum::<u64>() as f64,
        cpu_seconds: field("used_cpu_user:")? + field("used_cpu_sys:")?,
    })
}

/// Splits the samples into [`PHASES`] equal parts, and summarizes each.
fn phases(samples: &[Sample]) -> Vec<Phase> {
    let phase = |samples: &[Sample]| Phase {
        min_memory: samples
            .iter()
            .map(|sample| sample.memory)
            .fold(f64::INFINITY, f64::min),
        max_disk: samples.iter().map(|sample| sample.disk).fold(0.0, f64::max),
        cpu_seconds: samples[samples.len() - 1].cpu_seconds - samples[0].cpu_seconds,
    };
    samples
        .chunks_exact((samples.len() / PHASES).max(1))
        .take(PHASES)
        .map(phase)
        .collect()
}

/// Fails if the last phase exceeds the first one after the warm-up by more than the tolerated growth.
fn check_growth(phases: &[Phase]) -> Result<()> {
    let [_, early, _, late] = phases else {
        bail!("the run is too short");
    };

    ensure!(
        late.min_memory <= early.min_memory + MEMORY_GROWTH,
        "memory grows"
    );
    ensure!(
        late.max_disk <= early.max_disk * DISK_GROWTH,
        "the data directory grows"
    );
    ensure!(
        late.cpu_seconds <= early.cpu_seconds * CPU_GROWTH,
        "the CPU time per job grows"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cycles_pass_and_each_kind_of_growth_fails() {
        let verdict = |[leak, disk_leak, slowdown]: [f64; 3]| {
            let sample = |second: f64| Sample {
                memory: 5e6 + second % 7.0 * 1e6 + leak * second,
                disk: second % 70.0 * 1e6 + disk_leak * second,
                cpu_seconds: 0.1 * second + slowdown * second * second,
            };
            let samples: Vec<_> = (0..600).map(f64::from).map(sample).collect();
            check_growth(&phases(&samples))
        };
        let error = |growth| verdict(growth).unwrap_err().to_string();

        verdict([0.0; 3]).unwrap();
        assert_eq!(error([4000.0, 0.0, 0.0]), "memory grows");
        assert_eq!(error([0.0, 2e5, 0.0]), "the data directory grows");
        assert_eq!(error([0.0, 0.0, 3e-4]), "the CPU time per job grows");
    }
}
