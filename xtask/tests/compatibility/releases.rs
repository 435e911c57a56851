//! The recorded APIs of the releases.
//!
//! Each release has a directory `VERSION+COMMIT`. A file there lists the lines that the release has added to an API
//! (`+ `) and removed from it (`- `), compared with the release before.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use cargo_metadata::semver::Version;

use crate::compare::Api;

/// Returns the whole API with the file name `name`, for each release that has it.
pub(crate) fn read(directory: &Path, name: &str) -> BTreeMap<Version, Api> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(directory).unwrap() {
        let entry = entry.unwrap();
        let file = entry.path().join(name);
        if file.exists() {
            let release: Version = entry.file_name().to_string_lossy().parse().unwrap();
            files.insert(release, file);
        }
    }

    let mut api = Api::new();
    let mut releases = BTreeMap::new();
    for (release, file) in files {
        for line in fs::read_to_string(&file).unwrap().lines() {
            let applies = match line.split_at_checked(2) {
                Some(("+ ", added)) => api.insert(added.to_owned()),
                Some(("- ", removed)) => api.remove(removed),
                _ => false,
            };
            assert!(
                applies,
                "{}: `{line}` does not apply to the release before",
                file.display()
            );
        }
        releases.insert(release, api.clone());
    }
    releases
}

/// Records an API of the newest release. An earlier recording of the same commit is replaced.
pub(crate) fn record(directory: &Path, release: &Version, name: &str, api: &Api) {
    let mut earlier = read(directory, name);
    earlier.remove(release);
    assert!(
        earlier
            .keys()
            .all(|other| other.cmp_precedence(release).is_lt()),
        "{release} is not newer than the recorded releases: raise the version in Cargo.toml"
    );

    let previous = earlier.into_values().next_back().unwrap_or_default();
    let sign = |line| if api.contains(line) { "+ " } else { "- " };
    let text: String = previous
        .symmetric_difference(api)
        .flat_map(|line| [sign(line), line, "\n"])
        .collect();

    let directory = directory.join(release.to_string());
    fs::create_dir_all(&directory).unwrap();
    fs::write(directory.join(name), text).unwrap();
}

#[cfg(test)]
mod tests {
    use super::*;

    fn release(version: &str, lines: &str) -> (Version, Api) {
        (version.parse().unwrap(), crate::lines(lines))
    }

    #[test]
    fn differences_add_up_to_each_release() {
        let directory = tempfile::tempdir().unwrap();
        let releases = BTreeMap::from([
            release("0.1.9+ccc", "kept\nold"),
            release("0.1.10+bbb", "kept\nnew"),
            release("0.1.11+aaa", "kept\nnew"),
        ]);
        for (version, api) in &releases {
            record(directory.path(), version, "api.txt", api);
        }

        let stored = fs::read_to_string(directory.path().join("0.1.10+bbb/api.txt"));
        assert_eq!(stored.unwrap(), "+ new\n- old\n");
        assert_eq!(read(directory.path(), "api.txt"), releases);
    }

    #[test]
    #[should_panic(expected = "raise the version")]
    fn a_version_belongs_to_one_commit() {
        let directory = tempfile::tempdir().unwrap();
        for (version, api) in [release("0.1.9+aaa", "a"), release("0.1.9+bbb", "b")] {
            record(directory.path(), &version, "api.txt", &api);
        }
    }
}
