//! Lists the source files without Git, so that the checks also work in an archive.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Component, Path, PathBuf};

use anyhow::{Context, Result};
use cargo_metadata::{Metadata, MetadataCommand, Package};

/// Directories that contain build output or test results, relative to the root of the repository.
const OUTPUT_DIRS: [&str; 4] = [".git", "store", "target", "web/module"];

/// Directories anywhere that contain what npm installed or what was built for it.
const GENERATED_DIRS: [&str; 2] = ["dist", "node_modules"];

/// Returns the source files under `directory`, which is relative to `root`, in the order of their paths.
pub(crate) fn files(root: &Path, directory: &str) -> Result<Vec<PathBuf>> {
    let mut directories = vec![root.join(directory)];
    let mut files = Vec::new();
    while let Some(directory) = directories.pop() {
        for path in entries(&directory)? {
            if !path.is_dir() {
                files.push(path);
            } else if is_source_directory(root, &path) {
                directories.push(path);
            }
        }
    }

    files.sort();
    Ok(files)
}

/// Returns the packages of the workspace at `root`.
pub(crate) fn members(root: &Path) -> Result<Vec<Package>> {
    Ok(metadata(root)?.packages)
}

/// Returns the names of the packages that only developers need. Plain `cargo test` runs none of their tests.
pub(crate) fn development_packages(root: &Path) -> Result<Vec<String>> {
    let metadata = metadata(root)?;
    let packages = metadata.packages.iter();
    Ok(packages
        .filter(|package| !metadata.workspace_default_members.contains(&package.id))
        .map(|package| package.name.to_string())
        .collect())
}

fn metadata(root: &Path) -> Result<Metadata> {
    let metadata = MetadataCommand::new().current_dir(root).no_deps().exec();
    metadata.context("cannot list the packages")
}

/// Returns the directory of a package, and those of its targets that lie outside it.
pub(crate) fn directories_of(package: &Package) -> Vec<PathBuf> {
    let own = directory_of(package.manifest_path.as_std_path());
    let of_targets = package
        .targets
        .iter()
        .map(|target| directory_of(target.src_path.as_std_path()));

    let mut directories: Vec<_> = of_targets
        .filter(|directory| !directory.starts_with(&own))
        .collect();
    directories.push(own);
    directories
}

/// Returns the directory of a file, without any `..`.
fn directory_of(file: &Path) -> PathBuf {
    let mut path = PathBuf::new();
    for component in file.components() {
        if component == Component::ParentDir {
            path.pop();
        } else {
            path.push(component);
        }
    }
    path.pop();
    path
}

/// Returns the Rust files of all members of the workspace.
pub(crate) fn rust_files(root: &Path) -> Result<BTreeSet<PathBuf>> {
    let mut paths = BTreeSet::new();
    for package in members(root)? {
        for directory in directories_of(&package) {
            paths.extend(files(root, &directory.to_string_lossy())?);
        }
    }
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "rs"));
    Ok(paths)
}

/// Returns the paths of the files and subdirectories in one directory, in no particular order.
pub(crate) fn entries(directory: &Path) -> Result<Vec<PathBuf>> {
    let list = || -> std::io::Result<Vec<PathBuf>> {
        fs::read_dir(directory)?
            .map(|entry| Ok(entry?.path()))
            .collect()
    };
    list().with_context(|| format!("cannot list {}", directory.display()))
}

/// Returns false for directories of build output, test results and installed packages.
fn is_source_directory(root: &Path, directory: &Path) -> bool {
    // Cargo marks its target directories, wherever they are.
    let is_marked = directory.join("CACHEDIR.TAG").exists();
    let is_generated = GENERATED_DIRS.iter().any(|name| directory.ends_with(name));
    let is_output = OUTPUT_DIRS
        .iter()
        .any(|result| directory == root.join(result));
    !is_marked && !is_generated && !is_output
}
