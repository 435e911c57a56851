//! The certificates of sites and NATS servers.
//!
//! A renewal keeps the key. It therefore replaces one file, and no server ever reads a certificate with the wrong key.
//! The certificates have the extensions that OpenSSL's strict mode requires, which Python uses since 3.13.

use std::collections::BTreeSet;
use std::net::IpAddr;

use rcgen::{ExtendedKeyUsagePurpose, IsCa, KeyUsagePurpose};
use time::OffsetDateTime;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;

use super::InitError;
use super::authority::{Authority, CA_CERT};
use super::directory::Directory;
use super::member::LOCAL_NAMES;
use super::name_constraints::permits;
use super::x509::{self, BACKDATING, CertificateFile, is_root, is_signed_by, to_pem};

/// The certificate and the key of one server.
pub(super) struct Identity {
    server: String,
    certificate: String,
    key: String,
}

impl Identity {
    /// Refers to `STEM.crt` and `STEM.key` in a server's directory.
    pub(super) fn new(server: &str, stem: &str) -> Self {
        Self {
            server: server.to_owned(),
            certificate: format!("{server}/{stem}.crt"),
            key: format!("{server}/{stem}.key"),
        }
    }

    /// Signs a certificate for these host names and IP addresses, and appends the intermediate CAs. Creates a key only if
    /// there is none.
    pub(super) fn issue(
        &self,
        files: &mut Directory,
        names: BTreeSet<String>,
        days: u16,
    ) -> Result<(), InitError> {
        let authority = Authority::read(files, &self.certificate)?;
        let (issuer, chain) = (authority.signer(files)?, authority.chain(files)?);
        let issuer_end = issuer.validity().not_after.to_datetime();
        if issuer_end < OffsetDateTime::now_utc() {
            return Err(InitError::ExpiredAuthority(files.path(CA_CERT)));
        }
        if let Some(old) = CertificateFile::read(files, &self.certificate)? {
            let old = old.first(files)?;
            if !authority.file.all().any(|it| is_signed_by(&old, &it)) {
                return Err(InitError::ForeignCertificate(files.path(&self.certificate)));
            }
        }

        let names = self.permitted_names(files, names, &chain)?;
        let mut params = x509::params(&self.server, names, days)?;
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        // A server presents the same certificate when it connects to another one.
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        params.use_authority_key_identifier_extension = true;

        let key = x509::provide_key(files, &self.key)?;
        let mut text = x509::sign(&params, Some(&key), &issuer, &authority.key)?;
        let intermediates = chain.iter().filter(|it| !is_root(it));
        text.extend(intermediates.map(|it| to_pem(it.as_raw())));

        let cure = if is_root(&issuer) {
            "run `quipu init --renew-ca`"
        } else {
            "get a new certificate for it from its issuer"
        };
        if issuer_end < params.not_after {
            let end = issuer_end.date();
            files.note(format!(
                "the CA expires on {end}, before the new certificates: {cure}"
            ));
        }
        if issuer.key_usage().is_ok_and(|usage| usage.is_none()) {
            files.note(format!(
                "the CA states no key usage, so Python 3.13 refuses it: {cure}"
            ));
        }
        if !chain.iter().any(is_root) {
            files.note(format!(
                "`{CA_CERT}` has an intermediate CA without its root, which most clients need: give them the root"
            ));
        }
        files.write(&self.certificate, &text)
    }

    /// Leaves out the names that the operator has not chosen, if a CA may not sign them. Fails for any other such name.
    fn permitted_names(
        &self,
        files: &mut Directory,
        names: BTreeSet<String>,
        chain: &[X509Certificate<'_>],
    ) -> Result<Vec<String>, InitError> {
        let is_permitted = |name: &String| chain.iter().all(|it| permits(it, name));
        let (permitted, forbidden): (Vec<_>, Vec<_>) = names.into_iter().partition(is_permitted);

        let is_local = |name: &String| LOCAL_NAMES.contains(&&**name);
        let has_address = !permitted.iter().all(is_local);
        let is_needed = |name: &&String| {
            !is_local(name) && (!name.eq_ignore_ascii_case(&self.server) || !has_address)
        };
        let unnamed = forbidden.first().filter(|_| permitted.is_empty());
        if let Some(name) = forbidden.iter().find(is_needed).or(unnamed) {
            return Err(InitError::ForbiddenName(name.clone()));
        }
        if !forbidden.is_empty() {
            files.note(format!(
                "`{}` lacks {}, which the name constraints of the CA forbid",
                self.certificate,
                forbidden.join(", ")
            ));
        }
        Ok(permitted)
    }

    /// Returns true if the certificate exists, and was issued for another number of days.
    pub(super) fn has_other_lifetime(
        &self,
        files: &Directory,
        days: u16,
    ) -> Result<bool, InitError> {
        let Some(file) = CertificateFile::read(files, &self.certificate)? else {
            return Ok(false);
        };
        let validity = file.first(files)?.validity().clone();
        let lifetime = validity.not_after.to_datetime() - validity.not_before.to_datetime();
        Ok((lifetime - BACKDATING).whole_days() != i64::from(days))
    }

    pub(super) fn exists(&self, files: &Directory) -> Result<bool, InitError> {
        Ok(files.read(&self.certificate)?.is_some() && files.read(&self.key)?.is_some())
    }

    /// Returns the host names and IP addresses of the certificate. A missing one has none.
    pub(super) fn names(&self, files: &Directory) -> Result<BTreeSet<String>, InitError> {
        let Some(file) = CertificateFile::read(files, &self.certificate)? else {
            return Ok(BTreeSet::new());
        };
        let certificate = file.first(files)?;
        let extension = certificate.subject_alternative_name().ok().flatten();
        let names = extension
            .iter()
            .flat_map(|extension| &extension.value.general_names);

        let to_text = |name: &GeneralName<'_>| match *name {
            GeneralName::DNSName(name) => Some(name.to_ascii_lowercase()),
            GeneralName::IPAddress(bytes) => {
                let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
                let ip = v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
                Some(ip.ok()?.to_string())
            }
            _ => None,
        };
        Ok(names.filter_map(to_text).collect())
    }

    /// Returns the date on which the certificate expires, in UTC.
    pub(super) fn last_day(&self, files: &Directory) -> Result<Option<String>, InitError> {
        let Some(file) = CertificateFile::read(files, &self.certificate)? else {
            return Ok(None);
        };
        let end = file.first(files)?.validity().not_after;
        Ok(Some(end.to_datetime().date().to_string()))
    }
}
