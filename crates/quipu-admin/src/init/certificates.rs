//! The certificate authority (CA) of a cluster, and the certificates that it signs.
//!
//! A renewal keeps the key. It therefore replaces one file, and no server ever reads a certificate with the wrong key.
//! The certificates have the extensions that OpenSSL's strict mode requires, which Python uses since 3.13.

use std::collections::BTreeSet;
use std::net::IpAddr;

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, PublicKeyData, SerialNumber,
};
use time::{Duration, OffsetDateTime};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::pem::Pem;

use super::InitError;
use super::credentials::{hex, random_bytes};
use super::directory::Directory;

const CA_CERT: &str = "ca.crt";
const CA_KEY: &str = "ca.key";
const CA_DAYS: u16 = 3650;

/// The time for which a new certificate has been valid, so that a slower clock accepts it.
const BACKDATING: Duration = Duration::hours(1);

/// Creates a CA, unless the operator has provided one.
pub(super) fn create_authority(files: &mut Directory) -> Result<(), InitError> {
    if files.read(CA_CERT)?.is_some() {
        return Ok(());
    }
    let key = provide_key(files, CA_KEY)?;
    // With a unique name, a client can trust several clusters.
    let name = format!("Quipu CA {}", hex(&random_bytes::<4>()?));
    files.write(CA_CERT, &authority_params(&name)?.self_signed(&key)?.pem())
}

/// Replaces the CA's certificate and its copies. Name and key stay, so old and new copies verify the same certificates.
pub(super) fn renew_authority(files: &mut Directory) -> Result<(), InitError> {
    let authority = Authority::read(files, CA_CERT)?;
    let old = authority.file.parse(files)?;
    let foreign = || InitError::ForeignAuthority(files.path(CA_CERT));
    let name = old.subject().iter_common_name().next();
    let name = name
        .and_then(|name| name.as_str().ok())
        .ok_or_else(foreign)?;

    let mut params = authority_params(name)?;
    for extension in old.iter_extensions() {
        if let ParsedExtension::SubjectKeyIdentifier(id) = extension.parsed_extension() {
            params.key_identifier_method = KeyIdMethod::PreSpecified(id.0.to_vec());
        }
    }
    let new = CertificateFile::new(files, CA_CERT, params.self_signed(&authority.key)?.pem())?;
    let is_alone = Pem::iter_from_buffer(authority.file.text.as_bytes()).count() == 1;
    if !is_alone || !is_signed_by(&old, &new.parse(files)?) {
        return Err(foreign());
    }

    for directory in files.subdirectories_with(CA_CERT)? {
        let copy = format!("{directory}/{CA_CERT}");
        let text = files.read(&copy)?.unwrap_or_default();
        // The operator may have added other authorities to a copy.
        if text.contains(&authority.file.text) {
            files.write(&copy, &text.replace(&authority.file.text, &new.text))?;
        } else {
            files.note(format!(
                "`{copy}` lacks the old certificate of the CA, so it is unchanged"
            ));
        }
    }
    files.write(CA_CERT, &new.text)
}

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

    /// Signs a certificate for these host names and IP addresses. Creates a key only if there is none.
    pub(super) fn issue(
        &self,
        files: &mut Directory,
        names: BTreeSet<String>,
        days: u16,
    ) -> Result<(), InitError> {
        let authority = Authority::read(files, &self.certificate)?;
        let issuer = authority.file.parse(files)?;
        let issuer_end = issuer.validity().not_after.to_datetime();
        if issuer_end < now() {
            return Err(InitError::ExpiredAuthority(files.path(CA_CERT)));
        }
        if let Some(old) = CertificateFile::read(files, &self.certificate)?
            && !is_signed_by(&old.parse(files)?, &issuer)
        {
            return Err(InitError::ForeignCertificate(files.path(&self.certificate)));
        }

        let mut params = params(&self.server, names.into_iter().collect(), days)?;
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        // A server presents the same certificate when it connects to another one.
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        params.use_authority_key_identifier_extension = true;

        let key = provide_key(files, &self.key)?;
        let signer = Issuer::from_ca_cert_pem(&authority.file.text, &authority.key)?;
        let new = CertificateFile::new(
            files,
            &self.certificate,
            params.signed_by(&key, &signer)?.pem(),
        )?;
        // `rcgen` cannot reproduce every name of a CA.
        if !is_signed_by(&new.parse(files)?, &issuer) {
            return Err(InitError::ForeignAuthority(files.path(CA_CERT)));
        }

        if issuer_end < params.not_after {
            files.note(format!(
                "the CA expires on {}, before the new certificates: run `quipu init --renew-ca`",
                issuer_end.date()
            ));
        }
        if issuer.key_usage().is_ok_and(|usage| usage.is_none()) {
            files.note("the CA states no key usage, so Python 3.13 refuses it: run `quipu init --renew-ca`");
        }
        files.write(&self.certificate, &new.text)
    }

    pub(super) fn exists(&self, files: &Directory) -> Result<bool, InitError> {
        Ok(files.read(&self.certificate)?.is_some() && files.read(&self.key)?.is_some())
    }

    /// Returns the host names and IP addresses of the certificate. A missing one has none.
    pub(super) fn names(&self, files: &Directory) -> Result<BTreeSet<String>, InitError> {
        let Some(file) = CertificateFile::read(files, &self.certificate)? else {
            return Ok(BTreeSet::new());
        };
        let certificate = file.parse(files)?;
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
        let end = file.parse(files)?.validity().not_after;
        Ok(Some(end.to_datetime().date().to_string()))
    }
}

/// A CA that can sign.
struct Authority {
    file: CertificateFile,
    key: KeyPair,
}

impl Authority {
    /// Reads the CA, in order to sign the file `wanted`.
    fn read(files: &Directory, wanted: &str) -> Result<Self, InitError> {
        let missing = |name| InitError::NoAuthority(files.path(name), files.path(wanted));
        let file = CertificateFile::read(files, CA_CERT)?.ok_or_else(|| missing(CA_CERT))?;
        let key = files.read(CA_KEY)?.ok_or_else(|| missing(CA_KEY))?;
        let key = parse_key(files, CA_KEY, &key)?;

        let certificate = file.parse(files)?;
        if !certificate.is_ca()
            || certificate.public_key().subject_public_key.data != key.der_bytes()
        {
            return Err(InitError::WrongAuthority(files.path(CA_CERT)));
        }
        Ok(Self { file, key })
    }
}

/// A file in PEM format, with its first certificate.
struct CertificateFile {
    name: String,
    text: String,
    first: Pem,
}

impl CertificateFile {
    fn read(files: &Directory, name: &str) -> Result<Option<Self>, InitError> {
        files
            .read(name)?
            .map(|text| Self::new(files, name, text))
            .transpose()
    }

    fn new(files: &Directory, name: &str, text: String) -> Result<Self, InitError> {
        let mut blocks = Pem::iter_from_buffer(text.as_bytes()).map_while(Result::ok);
        let first = blocks.find(|block| block.label == "CERTIFICATE");
        Ok(Self {
            name: name.to_owned(),
            first: first.ok_or_else(|| InitError::Certificate(files.path(name)))?,
            text,
        })
    }

    fn parse(&self, files: &Directory) -> Result<X509Certificate<'_>, InitError> {
        let parsed = self.first.parse_x509();
        parsed.map_err(|_| InitError::Certificate(files.path(&self.name)))
    }
}

fn is_signed_by(certificate: &X509Certificate<'_>, issuer: &X509Certificate<'_>) -> bool {
    certificate.issuer().as_raw() == issuer.subject().as_raw()
        && certificate
            .verify_signature(Some(issuer.public_key()))
            .is_ok()
}

/// Reads a key, or creates one on the curve P-256.
fn provide_key(files: &mut Directory, name: &str) -> Result<KeyPair, InitError> {
    let text = files.create(name, || Ok(KeyPair::generate()?.serialize_pem()))?;
    parse_key(files, name, &text)
}

fn parse_key(files: &Directory, name: &str, text: &str) -> Result<KeyPair, InitError> {
    KeyPair::from_pem(text).map_err(|_| InitError::Key(files.path(name).display().to_string()))
}

fn authority_params(name: &str) -> Result<CertificateParams, InitError> {
    let mut params = params(name, Vec::new(), CA_DAYS)?;
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(params)
}

fn params(
    common_name: &str,
    names: Vec<String>,
    days: u16,
) -> Result<CertificateParams, InitError> {
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name = DistinguishedName::new();
    params
        .distinguished_name
        .push(DnType::CommonName, common_name);
    params.not_before = now() - BACKDATING;
    params.not_after = now() + Duration::days(days.into());
    // The default follows from the key, so a renewed certificate would repeat it.
    params.serial_number = Some(SerialNumber::from_slice(&random_bytes::<16>()?));
    Ok(params)
}

fn now() -> OffsetDateTime {
    OffsetDateTime::now_utc()
}
