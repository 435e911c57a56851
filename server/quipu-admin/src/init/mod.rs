//! `quipu init`: writes and updates the files from which a cluster is deployed.
//!
//! The directory is the only state. Each run reads it, changes single lines, and adds missing files, so an operator may
//! edit any file. A new site copies the settings, the users and the secret of an existing one.
//!
//! - `member.rs`: the name and address of a server. `site.rs`: a site's directory. `settings_file.rs`: its `quipu.conf`.
//! - `authority.rs`: the CA. `certificates.rs`: those of the servers. `x509.rs`, `name_constraints.rs`: their format.
//! - `credentials.rs`: the secret, and the first users and passwords. `users.rs`: their changes.
//! - `nats.rs`: the directories of NATS servers. `prometheus.rs`: the scrape configuration.
//! - `directory.rs`: collects all changes, so that a refusal writes nothing.
//! - `templates/`: links to the files of `deploy/`.

mod authority;
mod certificates;
mod credentials;
mod directory;
mod error;
mod member;
mod name_constraints;
mod nats;
mod prometheus;
mod settings_file;
mod site;
mod users;
mod x509;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use certificates::Identity;
use directory::Directory;
pub use error::InitError;
use member::Member;
pub use member::{AltName, MemberSpec};
pub use settings_file::Assignment;
pub use site::CONFIG_DIR;
use site::Site;
pub use users::UserSpec;

/// The arguments of a run.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct InitRequest<'a> {
    /// The directory with the files of the cluster.
    pub directory: &'a Path,
    /// The sites that must exist. If there are any, the flags for ports and certificates apply only to them.
    pub sites: &'a [MemberSpec],
    /// The names of the sites to remove.
    pub removed: &'a [String],
    /// The servers of a new shared log.
    pub nats: &'a [MemberSpec],
    /// The changes to the settings of all sites.
    pub settings: &'a [Assignment],
    /// Further names for the sites' certificates.
    pub alt_names: &'a [AltName],
    /// The users that must exist, and accept the passwords of their files.
    pub users: &'a [UserSpec],
    /// The users that must accept no other passwords.
    pub retired_passwords: &'a [String],
    /// The metrics port of the first of `sites`.
    pub metrics_port: Option<u16>,
    /// The lifetime of new certificates, other than the CA's.
    pub days: u16,
    /// True if the operator has chosen `days`. Certificates with another lifetime are then replaced.
    pub has_chosen_days: bool,
    /// True if new sites without an address get a port of this machine.
    pub is_local: bool,
    /// True to replace the certificates of sites and NATS servers.
    pub renews: bool,
    /// The change of the CA.
    pub authority: Option<AuthorityChange>,
    /// True if nobody has chosen `directory`.
    pub is_default_directory: bool,
}

/// A change of the CA.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuthorityChange {
    /// It gets a new certificate for its key.
    Renew,
    /// A new CA signs from now on, and the old one stays trusted.
    Replace,
    /// The old CAs are no longer trusted.
    Retire,
}

impl InitRequest<'_> {
    /// Returns true if a site is named, or none is.
    fn selects(&self, site: &Site) -> bool {
        self.sites.is_empty() || self.sites.iter().any(|spec| spec.name == site.member.name)
    }
}

/// The result of a run. The paths of files are relative to the directory.
#[derive(Debug)]
pub struct Initialized {
    /// All sites.
    pub sites: Vec<SiteSummary>,
    /// The names of the NATS servers whose directories are new.
    pub new_nats: Vec<String>,
    /// The new files.
    pub created: Vec<PathBuf>,
    /// The changed files.
    pub updated: Vec<PathBuf>,
    /// Messages about what the operator should check.
    pub notes: Vec<String>,
}

/// A site after a run.
#[derive(Debug)]
pub struct SiteSummary {
    /// Its name, and that of its directory.
    pub name: String,
    /// Its address for clients and other sites.
    pub address: String,
    /// The address of its metrics and probes.
    pub metrics: Option<String>,
    /// The last day of its certificate, such as `2030-01-31`.
    pub certificate_expires: Option<String>,
    /// True if this run has added it.
    pub is_new: bool,
    /// True if its changed settings take effect only at its next start.
    pub needs_restart: bool,
    /// True if it runs from its directory, and not from [`CONFIG_DIR`].
    pub runs_in_place: bool,
}

/// Creates or updates the files of a cluster. An interrupted run can be repeated.
///
/// # Errors
/// [`InitError`] if the request does not fit the directory, which is then unchanged, or if a file access fails.
pub fn init(request: &InitRequest<'_>) -> Result<Initialized, InitError> {
    let mut files = Directory::open(request.directory)?;
    let mut sites = Site::read_all(&files)?;
    check_directory(request, &files, &sites)?;
    let is_new_cluster = sites.is_empty();
    let old_targets = prometheus::targets(&sites);

    for name in request.removed {
        site::remove(&mut files, &mut sites, name)?;
    }
    if is_new_cluster {
        authority::create(&mut files)?;
    }
    match request.authority {
        Some(AuthorityChange::Renew) => authority::renew(&mut files)?,
        Some(AuthorityChange::Replace) => authority::replace(&mut files)?,
        Some(AuthorityChange::Retire) => authority::retire(&mut files)?,
        None => {}
    }
    authority::distribute(&mut files)?;

    let log = nats::create(&mut files, request, &sites)?;
    nats::note_unused_password(&mut files)?;
    let settings: Vec<_> = log.iter().chain(request.settings).cloned().collect();
    site::add_and_configure(&mut files, &mut sites, request, &settings)?;
    credentials::provide(&mut files, &sites)?;
    users::update(&mut files, &sites, request)?;
    provide_certificates(&mut files, &sites, request)?;
    prometheus::update(&mut files, &old_targets, &sites)?;

    // A new site exists once it has its settings, so those are written last.
    for is_new in [false, true] {
        for site in sites.iter().filter(|site| site.is_new == is_new) {
            site.save(&mut files)?;
        }
    }
    if sites.len() < 3 {
        files.note("failover needs three sites: add more with `quipu init NAME`");
    }

    let summaries = sites.iter().map(|site| summary(&files, site));
    let summaries = summaries.collect::<Result<_, _>>()?;
    let new_nats = request.nats.iter().filter(|_| is_new_cluster);
    let changes = files.commit()?;
    Ok(Initialized {
        sites: summaries,
        new_nats: new_nats.map(|node| node.name.clone()).collect(),
        created: changes.created,
        updated: changes.updated,
        notes: changes.notes,
    })
}

/// Fails if the request needs a cluster that is not there, or would create a second one by mistake.
fn check_directory(
    request: &InitRequest<'_>,
    files: &Directory,
    sites: &[Site],
) -> Result<(), InitError> {
    if sites.is_empty() {
        let is_inside = ["ca.crt", "admin.password"].map(|file| Path::new(file).exists());
        if request.is_default_directory && is_inside == [true; 2] {
            return Err(InitError::InsideCluster);
        }
        let changes_cluster =
            request.renews || request.authority.is_some() || !request.removed.is_empty();
        if request.sites.is_empty() || changes_cluster {
            return Err(InitError::NoCluster(files.path("")));
        }
    }

    // With `--renew`, a misspelled name must not add a site.
    let exists = |spec: &&MemberSpec| sites.iter().any(|site| site.member.name == spec.name);
    match request.sites.iter().find(|spec| !exists(spec)) {
        Some(spec) if request.renews => Err(site::unknown(&spec.name, sites)),
        _ => Ok(()),
    }
}

/// Issues the certificates that are missing, lack a name or the lifetime, or are to be renewed.
fn provide_certificates(
    files: &mut Directory,
    sites: &[Site],
    request: &InitRequest<'_>,
) -> Result<(), InitError> {
    // A name that all sites have is that of a load balancer, so a new site gets it too.
    let mut shared: Option<BTreeSet<String>> = None;
    for site in sites.iter().filter(|site| !site.is_new) {
        let names = &site.identity().names(files)? - &site.member.certificate_names();
        shared = Some(shared.map_or_else(|| names.clone(), |shared| &shared & &names));
    }

    let certified: Vec<_> = sites.iter().filter(|site| site.uses("site.crt")).collect();
    let has_nats = !files.subdirectories_with("nats.crt")?.is_empty();
    let flags = [
        ("--alt-name", !request.alt_names.is_empty()),
        ("--days", request.has_chosen_days && !has_nats),
        ("--renew", request.renews && !has_nats),
    ];
    if let Some((flag, _)) = flags.iter().find(|(_, is_given)| *is_given)
        && !certified.iter().any(|site| request.selects(site))
    {
        return Err(InitError::NoCertificates(flag));
    }

    let is_outdated = |files: &Directory, identity: &Identity| {
        let differs =
            request.has_chosen_days && identity.has_other_lifetime(files, request.days)?;
        Ok::<_, InitError>(request.renews || differs)
    };
    for site in certified {
        let is_selected = request.selects(site);
        let identity = site.identity();
        let present = identity.names(files)?;

        let mut names = present.clone();
        if is_selected {
            names.extend(request.alt_names.iter().map(|name| name.0.clone()));
        }
        let is_due = is_selected && is_outdated(files, &identity)? || names != present;
        if is_due || !identity.exists(files)? {
            names.extend(site.member.certificate_names());
            names.extend(shared.iter().flatten().cloned());
            identity.issue(files, names, request.days)?;
        }
    }

    if request.sites.is_empty() {
        for name in files.subdirectories_with("nats.crt")? {
            let identity = Identity::new(&name, "nats");
            if is_outdated(files, &identity)? {
                identity.issue(files, identity.names(files)?, request.days)?;
            }
        }
    }
    Ok(())
}

fn summary(files: &Directory, site: &Site) -> Result<SiteSummary, InitError> {
    let Member { name, .. } = &site.member;
    Ok(SiteSummary {
        name: name.clone(),
        address: site.member.address(),
        metrics: site.metrics_addresses().next(),
        certificate_expires: site.identity().last_day(files)?,
        is_new: site.is_new,
        needs_restart: site.needs_restart,
        runs_in_place: site.runs_in_place(),
    })
}
