//! Files of certificates, keys, and the signing of a certificate.

use pem::{EncodeConfig, LineEnding};
use rcgen::{
    CertificateParams, DistinguishedName, DnType, Issuer, KeyIdMethod, KeyPair,
    PKCS_ECDSA_P256_SHA256, SerialNumber, SigningKey,
};
use time::{Duration, OffsetDateTime};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::ParsedExtension;
use x509_parser::parse_x509_certificate;
use x509_parser::pem::Pem;

use super::InitError;
use super::credentials::random_bytes;
use super::directory::Directory;

/// The time for which a new certificate has been valid, so that a slower clock accepts it.
pub(super) const BACKDATING: Duration = Duration::hours(1);

const END: &str = "-----END CERTIFICATE-----";

/// The positions of the two names among the fields of a `TBSCertificate` (RFC 5280, section 4.1).
const ISSUER_FIELD: usize = 3;
const SUBJECT_FIELD: usize = 5;

/// A file in PEM format.
pub(super) struct CertificateFile {
    name: String,
    pub(super) text: String,
    /// Its certificates in DER.
    encoded: Vec<Vec<u8>>,
}

impl CertificateFile {
    pub(super) fn read(files: &Directory, name: &str) -> Result<Option<Self>, InitError> {
        Ok(files.read(name)?.map(|text| Self {
            name: name.to_owned(),
            encoded: decode(&text).collect(),
            text,
        }))
    }

    pub(super) fn first(&self, files: &Directory) -> Result<X509Certificate<'_>, InitError> {
        let first = self.encoded.first().and_then(|der| parse(der));
        first.ok_or_else(|| InitError::Certificate(files.path(&self.name)))
    }

    /// Returns the certificates that can be parsed.
    pub(super) fn all(&self) -> impl Iterator<Item = X509Certificate<'_>> {
        self.encoded.iter().filter_map(|der| parse(der))
    }

    pub(super) fn has(&self, certificate: &X509Certificate<'_>) -> bool {
        self.encoded.iter().any(|der| der == certificate.as_raw())
    }

    /// Returns the text without some certificates, and without the comments before them.
    pub(super) fn without(&self, removed: &[X509Certificate<'_>]) -> String {
        let is_removed = |der: Vec<u8>| removed.iter().any(|it| it.as_raw() == der);
        let blocks = self.text.split_inclusive(END);
        let kept: String = blocks.filter(|it| !decode(it).any(is_removed)).collect();
        kept.trim_start().to_owned()
    }
}

fn decode(text: &str) -> impl Iterator<Item = Vec<u8>> {
    let blocks = Pem::iter_from_buffer(text.as_bytes()).map_while(Result::ok);
    let certificates = blocks.filter(|block| block.label == "CERTIFICATE");
    certificates.map(|block| block.contents)
}

fn parse(der: &[u8]) -> Option<X509Certificate<'_>> {
    Some(parse_x509_certificate(der).ok()?.1)
}

pub(super) fn to_pem(der: &[u8]) -> String {
    let config = EncodeConfig::new().set_line_ending(LineEnding::LF);
    pem::encode_config(&pem::Pem::new("CERTIFICATE", der), config)
}

pub(super) fn is_signed_by(
    certificate: &X509Certificate<'_>,
    issuer: &X509Certificate<'_>,
) -> bool {
    certificate.issuer().as_raw() == issuer.subject().as_raw()
        && certificate
            .verify_signature(Some(issuer.public_key()))
            .is_ok()
}

/// Returns true if a certificate names itself as its issuer.
pub(super) fn is_root(certificate: &X509Certificate<'_>) -> bool {
    certificate.issuer().as_raw() == certificate.subject().as_raw()
}

/// Returns the identifier by which other certificates refer to the key of this one.
pub(super) fn key_id(certificate: &X509Certificate<'_>) -> KeyIdMethod {
    let mut extensions = certificate.iter_extensions();
    let stated = extensions.find_map(|extension| match extension.parsed_extension() {
        ParsedExtension::SubjectKeyIdentifier(id) => Some(id.0.to_vec()),
        _ => None,
    });
    stated.map_or(KeyIdMethod::Sha256, KeyIdMethod::PreSpecified)
}

/// Signs a certificate for `key`, or for the issuer itself without one. Returns it in PEM format.
///
/// `rcgen` cannot represent every name, such as one with two `OU`s. So the issuer's encoded name is copied into the
/// certificate, which is then signed again.
pub(super) fn sign(
    params: &CertificateParams,
    key: Option<&KeyPair>,
    issuer: &X509Certificate<'_>,
    issuer_key: &KeyPair,
) -> Result<String, InitError> {
    let mut issuer_params = CertificateParams::default();
    issuer_params.key_identifier_method = key_id(issuer);
    let signer = Issuer::new(issuer_params, issuer_key);
    let draft = params.signed_by(key.unwrap_or(issuer_key), &signer)?;

    let malformed = || InitError::Signing(rcgen::Error::CouldNotParseCertificate);
    let [body, algorithm, _] = elements(draft.der())
        .and_then(|parts| <[Vec<u8>; 3]>::try_from(parts).ok())
        .ok_or_else(malformed)?;
    let mut fields = elements(&body).ok_or_else(malformed)?;
    let renamed = [Some(ISSUER_FIELD), key.is_none().then_some(SUBJECT_FIELD)];
    for index in renamed.into_iter().flatten() {
        *fields.get_mut(index).ok_or_else(malformed)? = issuer.subject().as_raw().to_vec();
    }

    let body = sequence(&fields);
    let signature = issuer_key.sign(&body)?;
    let signature =
        yasna::construct_der(|writer| writer.write_bitvec_bytes(&signature, 8 * signature.len()));
    Ok(to_pem(&sequence(&[body, algorithm, signature])))
}

/// Splits a sequence in DER.
#[expect(
    clippy::redundant_closure_for_method_calls,
    reason = "the method itself does not accept every lifetime"
)]
fn elements(der: &[u8]) -> Option<Vec<Vec<u8>>> {
    yasna::parse_der(der, |reader| {
        reader.collect_sequence_of(|element| element.read_der())
    })
    .ok()
}

fn sequence(elements: &[Vec<u8>]) -> Vec<u8> {
    yasna::construct_der(|writer| {
        writer.write_sequence(|writer| {
            for element in elements {
                writer.next().write_der(element);
            }
        });
    })
}

/// Creates a key on the curve P-256, whose handshakes are cheaper than those of P-384.
pub(super) fn new_key() -> Result<KeyPair, InitError> {
    Ok(KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?)
}

/// Reads a key, or creates one.
pub(super) fn provide_key(files: &mut Directory, name: &str) -> Result<KeyPair, InitError> {
    let text = files.create(name, || Ok(new_key()?.serialize_pem()))?;
    parse_key(files, name, &text)
}

pub(super) fn parse_key(files: &Directory, name: &str, text: &str) -> Result<KeyPair, InitError> {
    KeyPair::from_pem(text).map_err(|_| InitError::Key(files.path(name).display().to_string()))
}

pub(super) fn params(
    common_name: &str,
    names: Vec<String>,
    days: u16,
) -> Result<CertificateParams, InitError> {
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name = DistinguishedName::new();
    params
        .distinguished_name
        .push(DnType::CommonName, common_name);
    let now = OffsetDateTime::now_utc();
    params.not_before = now - BACKDATING;
    params.not_after = now + Duration::days(days.into());
    // The default follows from the key, so a renewed certificate would repeat it.
    params.serial_number = Some(SerialNumber::from_slice(&random_bytes::<16>()?));
    Ok(params)
}
