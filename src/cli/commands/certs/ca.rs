//! The CA of a directory: its flag, how it is loaded, and the certificates that it issues.

use std::fs;
use std::path::{Path, PathBuf};

use clap::Args;
use rcgen::{
    CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PublicKeyData,
};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use x509_parser::parse_x509_certificate;

use super::certificate_files::CertificateFiles;
use super::period::{Period, display_seconds, now_seconds};
use crate::cli::reporting::failure::Failure;
use crate::error::StableCode;
use crate::security::{clean_pem, read_secret};

/// The name of the CA's files.
pub(super) const CA_NAME: &str = "ca";

/// The directory of certificates and keys.
#[derive(Args, Clone, Debug)]
pub(super) struct CertsDirArgs {
    /// The CA's directory, where new files are written, too
    #[arg(long, env = "PROGLOG_OUT", value_name = "DIR", default_value = "certs")]
    pub(super) out: PathBuf,
}

pub(super) struct Ca {
    issuer: Issuer<'static, KeyPair>,
    /// The CA's expiry, in Unix seconds.
    not_after: u64,
}

impl Ca {
    /// Loads the CA from a directory. Fails if the key doesn't match the certificate, or if the certificate has
    /// expired.
    pub(super) fn load(dir: &Path) -> Result<Ca, Failure> {
        let files = CertificateFiles::new(dir, CA_NAME);
        if !files.certificate.exists() {
            let message = format!("there is no CA in {}", dir.display());
            let failure = Failure::new(StableCode::NoAuthority, message);
            return Err(failure.hint("`proglog certs init` makes one, in the directory of --out"));
        }
        let pem = fs::read(&files.certificate)
            .map_err(|error| Failure::io("read", &files.certificate, &error))?;
        let certificate = CertificateDer::from_pem_slice(clean_pem(&pem).expose())
            .map_err(|_| bad(&files.certificate, "is not valid PEM of a certificate"))?;
        let key = load_key(&files.key)?;
        let not_after = check(&certificate, &key, &files)?;
        let issuer = Issuer::from_ca_cert_der(&certificate, key)
            .map_err(|error| bad(&files.certificate, &format!("can't be used: {error}")))?;
        Ok(Ca { issuer, not_after })
    }

    /// Signs a certificate for these purposes, and writes it to `files` with its new key.
    pub(super) fn issue(
        &self,
        mut params: CertificateParams,
        purposes: &[ExtendedKeyUsagePurpose],
        days: u32,
        files: &CertificateFiles,
    ) -> anyhow::Result<Period> {
        let period = Period::from_now(days).until(self.not_after);
        period.set(&mut params);
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = purposes.to_vec();
        params.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate()?;
        files.write(&params.signed_by(&key, &self.issuer)?.pem(), &key.serialize_pem())?;
        Ok(period)
    }
}

/// Parameters of a certificate whose only name is `common_name`.
pub(super) fn params(common_name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    params
}

fn load_key(path: &Path) -> Result<KeyPair, Failure> {
    let secret = read_secret(path)
        .map_err(|error| Failure::new(StableCode::AuthorityKey, error.to_string()))?;
    let pem = clean_pem(secret.expose());
    let pem = str::from_utf8(pem.expose()).map_err(|_| bad(path, "is not valid PEM"))?;
    // The parser's message isn't shown, because it may quote the key.
    KeyPair::from_pem(pem).map_err(|_| bad(path, "is not valid PEM of a private key"))
}

/// Checks the CA certificate, and returns when it expires, in Unix seconds.
fn check(
    certificate: &CertificateDer<'_>,
    key: &KeyPair,
    files: &CertificateFiles,
) -> Result<u64, Failure> {
    let path = &files.certificate;
    let (_, parsed) = parse_x509_certificate(certificate)
        .map_err(|error| bad(path, &format!("can't be used: {error}")))?;
    if !parsed.is_ca() {
        return Err(bad(path, "is not a CA certificate"));
    }
    if parsed.public_key().subject_public_key.data.as_ref() != key.der_bytes() {
        let reason = format!("is not the certificate of the key in {}", files.key.display());
        return Err(bad(path, &reason));
    }
    let not_after = u64::try_from(parsed.validity().not_after.timestamp()).unwrap_or_default();
    if not_after <= now_seconds() {
        return Err(bad(path, &format!("expired at {}", display_seconds(not_after))));
    }
    Ok(not_after)
}

fn bad(path: &Path, reason: &str) -> Failure {
    let text = path.display().to_string();
    Failure::new(StableCode::BadAuthority, format!("{text} {reason}"))
        .field("path", text)
        .hint("`proglog certs init --out DIR` creates a new CA in another directory")
}
