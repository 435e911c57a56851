//! The certificate authority (CA) of a cluster: its creation, renewal and replacement.
//!
//! `ca.crt` can have several certificates. The *signer* is the one for `ca.key`. The others are its issuers, or the CAs
//! that it replaces. A replacement has three runs, so that every server and client trusts a CA before it is used, and
//! until it is no longer used.

use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair, KeyUsagePurpose, PublicKeyData};
use x509_parser::certificate::X509Certificate;

use super::InitError;
use super::credentials::random_bytes;
use super::directory::Directory;
use super::x509::{self, CertificateFile, is_root, is_signed_by, to_pem};

pub(super) const CA_CERT: &str = "ca.crt";
const CA_KEY: &str = "ca.key";
const CA_DAYS: u16 = 3650;

/// A CA that can sign.
pub(super) struct Authority {
    pub(super) file: CertificateFile,
    pub(super) key: KeyPair,
}

impl Authority {
    /// Reads the CA, in order to sign the file `wanted`.
    pub(super) fn read(files: &Directory, wanted: &str) -> Result<Self, InitError> {
        let missing = |name| InitError::NoAuthority(files.path(name), files.path(wanted));
        let file = CertificateFile::read(files, CA_CERT)?.ok_or_else(|| missing(CA_CERT))?;
        let key = files.read(CA_KEY)?.ok_or_else(|| missing(CA_KEY))?;
        let key = x509::parse_key(files, CA_KEY, &key)?;
        file.first(files)?;
        Ok(Self { file, key })
    }

    pub(super) fn signer(&self, files: &Directory) -> Result<X509Certificate<'_>, InitError> {
        let has_key = |it: &X509Certificate<'_>| {
            it.is_ca() && it.public_key().subject_public_key.data == self.key.der_bytes()
        };
        let signer = self.file.all().find(has_key);
        signer.ok_or_else(|| InitError::WrongAuthority(files.path(CA_CERT)))
    }

    /// Returns the signer, followed by its issuers as far as the file has them.
    pub(super) fn chain(&self, files: &Directory) -> Result<Vec<X509Certificate<'_>>, InitError> {
        let mut chain = vec![self.signer(files)?];
        while let Some(last) = chain.last().filter(|last| !is_root(last)) {
            let is_issuer =
                |it: &X509Certificate<'_>| is_signed_by(last, it) && !chain.contains(it);
            let Some(issuer) = self.file.all().find(is_issuer) else {
                break;
            };
            chain.push(issuer);
        }
        Ok(chain)
    }
}

/// Creates a CA, unless the operator has provided one.
pub(super) fn create(files: &mut Directory) -> Result<(), InitError> {
    if files.read(CA_CERT)?.is_some() {
        return Ok(());
    }
    let key = x509::provide_key(files, CA_KEY)?;
    files.write(CA_CERT, &new_certificate(&key)?)
}

/// Replaces the CA's certificate and its copies. Name and key stay, so old and new copies verify the same certificates.
pub(super) fn renew(files: &mut Directory) -> Result<(), InitError> {
    let authority = Authority::read(files, CA_CERT)?;
    let old = authority.signer(files)?;
    if !is_root(&old) {
        return Err(InitError::ForeignAuthority(files.path(CA_CERT)));
    }

    let mut params = params("")?;
    params.key_identifier_method = x509::key_id(&old);
    let new = x509::sign(&params, None, &old, &authority.key)?;

    // The operator may have added other authorities to a file.
    let old = [old];
    for name in copies(files)?.iter().map(String::as_str).chain([CA_CERT]) {
        if let Some(file) = CertificateFile::read(files, name)? {
            files.write(name, &(new.clone() + &file.without(&old)))?;
        }
    }
    Ok(())
}

/// Creates a new CA with a new key, and keeps trusting the old one. It needs no old key, but keeps one that exists.
pub(super) fn replace(files: &mut Directory) -> Result<(), InitError> {
    // Writing through a link would destroy a key that others may use.
    if files.path(CA_KEY).is_symlink() {
        return Err(InitError::InTheWay(files.path(CA_KEY)));
    }
    if let Some(old_key) = files.read(CA_KEY)? {
        let name = format!("old-ca-{}.key", hex::encode(random_bytes::<4>()?));
        files.create(&name, || Ok(old_key))?;
    }

    let old = match (files.read(CA_CERT)?, copies(files)?.first()) {
        (None, Some(copy)) => files.read(copy)?,
        (text, _) => text,
    };
    let key = x509::new_key()?;
    files.write(
        CA_CERT,
        &(new_certificate(&key)? + &old.unwrap_or_default()),
    )?;
    files.write(CA_KEY, &key.serialize_pem())
}

/// Removes all CAs but the signer and its issuers from `ca.crt`, and the same ones from its copies. Fails if a server
/// still needs one.
pub(super) fn retire(files: &mut Directory) -> Result<(), InitError> {
    let authority = Authority::read(files, CA_CERT)?;
    let chain = authority.chain(files)?;
    let all = authority.file.all();
    let retired: Vec<_> = all.filter(|it| !chain.contains(it)).collect();

    for stem in ["site.crt", "nats.crt"] {
        for server in files.subdirectories_with(stem)? {
            let name = format!("{server}/{stem}");
            let Some(file) = CertificateFile::read(files, &name)? else {
                continue;
            };
            let own = file.first(files)?;
            let is_issuer = |issuer| is_signed_by(&own, issuer);
            if retired.iter().any(is_issuer) && !chain.iter().any(is_issuer) {
                return Err(InitError::AuthorityInUse(files.path(&name)));
            }
        }
    }

    for name in copies(files)?.iter().map(String::as_str).chain([CA_CERT]) {
        let Some(file) = CertificateFile::read(files, name)? else {
            continue;
        };
        if file.all().any(|it| !authority.file.has(&it)) {
            files.note(format!(
                "`{name}` still has a CA that `{CA_CERT}` lacks: remove it, unless you have added it"
            ));
        }
        if retired.iter().any(|it| file.has(it)) {
            files.write(name, &file.without(&retired))?;
        }
    }
    Ok(())
}

/// Adds the signer to each copy of `ca.crt` that lacks it. Does nothing if another tool signs the certificates.
pub(super) fn distribute(files: &mut Directory) -> Result<(), InitError> {
    let Ok(authority) = Authority::read(files, CA_CERT) else {
        return Ok(());
    };
    let Ok(signer) = authority.signer(files) else {
        return Ok(());
    };

    for name in copies(files)? {
        if let Some(copy) = CertificateFile::read(files, &name)?.filter(|it| !it.has(&signer)) {
            files.write(&name, &(to_pem(signer.as_raw()) + &copy.text))?;
        }
    }
    Ok(())
}

/// Returns the names of the servers' copies of `ca.crt`.
fn copies(files: &Directory) -> Result<Vec<String>, InitError> {
    let servers = files.subdirectories_with(CA_CERT)?.into_iter();
    Ok(servers.map(|name| format!("{name}/{CA_CERT}")).collect())
}

fn new_certificate(key: &KeyPair) -> Result<String, InitError> {
    // With a unique name, a client can trust several clusters.
    let name = format!("Quipu CA {}", hex::encode(random_bytes::<4>()?));
    Ok(params(&name)?.self_signed(key)?.pem())
}

fn params(name: &str) -> Result<CertificateParams, InitError> {
    let mut params = x509::params(name, Vec::new(), CA_DAYS)?;
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(params)
}
