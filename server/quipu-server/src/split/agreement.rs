//! The condition for a split: all members of a range are stopped, and have the same version.
//!
//! A directory is split as a whole. So the condition extends to all ranges of the members' directories, then to their
//! members, and so on. Everyone in that group evaluates the same reports.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::error::SplitError;

/// The state of one member of a range, while a split has its directory locked.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct MemberReport {
    /// A random number for the data directory in this run.
    pub(super) directory: u64,
    pub(super) range: u16,
    /// All ranges of that directory.
    pub(super) siblings: Vec<u16>,
    /// The numbers of ranges before and after the split.
    pub(super) counts: (u16, u16),
    pub(super) cluster: u64,
    pub(super) site: String,
    pub(super) others: Vec<String>,
    /// The encoded version.
    pub(super) version: Vec<u8>,
    /// True if it has applied all that its WAL and the shared log have.
    pub(super) is_complete: bool,
}

/// The state of a group.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Agreement {
    /// These members have not reported.
    Awaits(String),
    /// All have reported, with different versions.
    Differs,
    /// All agree on the versions with these digests, by range.
    Reached(BTreeMap<u16, u64>),
}

/// Evaluates the reports of the group around some ranges. Fails if waiting cannot help.
pub(super) fn evaluate(
    mut ranges: Vec<u16>,
    reports: &[&MemberReport],
) -> Result<Agreement, SplitError> {
    let mut firsts: BTreeMap<u16, &MemberReport> = BTreeMap::new();
    let mut group = Vec::new();
    while let Some(range) = ranges.pop() {
        if firsts.contains_key(&range) {
            continue;
        }
        for report in reports
            .iter()
            .copied()
            .filter(|report| report.range == range)
        {
            firsts.entry(range).or_insert(report);
            ranges.extend(&report.siblings);
            group.push(report);
        }
    }

    let sites: BTreeSet<_> = group
        .iter()
        .map(|report| (report.range, &report.site))
        .collect();
    let directories: BTreeSet<_> = group
        .iter()
        .map(|report| (report.range, report.directory))
        .collect();
    let mut absent = BTreeSet::new();
    for report in &group {
        let first = firsts[&report.range];
        if report.cluster != first.cluster || report.counts != group[0].counts {
            return Err(SplitError::Mismatch(
                first.site.clone(),
                report.site.clone(),
            ));
        }

        let others = report
            .others
            .iter()
            .filter(|site| !sites.contains(&(report.range, *site)));
        absent.extend(others.map(String::as_str));
        if report
            .siblings
            .iter()
            .any(|range| !directories.contains(&(*range, report.directory)))
        {
            absent.insert(report.site.as_str());
        }
    }

    if !absent.is_empty() {
        return Ok(Agreement::Awaits(Vec::from_iter(absent).join(", ")));
    }
    if group
        .iter()
        .any(|report| report.version != firsts[&report.range].version)
    {
        return Ok(Agreement::Differs);
    }
    if let Some(report) = group.iter().find(|report| !report.is_complete) {
        return Err(SplitError::Incomplete {
            site: report.site.clone(),
            range: report.range,
        });
    }
    Ok(Agreement::Reached(
        firsts
            .iter()
            .map(|(range, report)| (*range, digest(&report.version)))
            .collect(),
    ))
}

/// Returns a hash other than 0, which is the same on all machines and in all releases.
pub(super) fn digest(bytes: &[u8]) -> u64 {
    let hash = Sha256::digest(bytes);
    hash[..8]
        .iter()
        .fold(0, |sum, byte| sum << 8 | u64::from(*byte))
        .max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the reports of a chain: ann shares range 0 with bob, who shares range 1 with cem.
    fn chain() -> Vec<MemberReport> {
        let report = |directory, site: &str, range, siblings: &[u16], other: &str| MemberReport {
            directory,
            range,
            siblings: siblings.to_vec(),
            site: site.to_owned(),
            others: vec![other.to_owned()],
            is_complete: true,
            ..MemberReport::default()
        };
        vec![
            report(1, "ann", 0, &[0], "bob"),
            report(2, "bob", 0, &[0, 1], "ann"),
            report(2, "bob", 1, &[0, 1], "cem"),
            report(3, "cem", 1, &[1], "bob"),
        ]
    }

    fn at_ann(change: impl FnOnce(&mut Vec<MemberReport>)) -> Result<Agreement, SplitError> {
        let mut reports = chain();
        change(&mut reports);
        evaluate(vec![0], &reports.iter().collect::<Vec<_>>())
    }

    #[test]
    fn a_split_depends_on_the_other_ranges_of_its_members() {
        assert!(matches!(at_ann(|_| {}), Ok(Agreement::Reached(all)) if all.len() == 2));
        assert_eq!(
            at_ann(|all| all.truncate(3)).unwrap(),
            Agreement::Awaits("cem".into())
        );
        assert_eq!(
            at_ann(|all| all.truncate(2)).unwrap(),
            Agreement::Awaits("bob".into())
        );
        assert_eq!(
            at_ann(|all| all[3].version.push(1)).unwrap(),
            Agreement::Differs
        );

        assert!(at_ann(|all| all[3].is_complete = false).is_err());
        assert!(at_ann(|all| all[3].cluster = 1).is_err());
        assert!(at_ann(|all| all[3].counts.1 = 8).is_err());
    }
}
