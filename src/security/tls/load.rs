//! Loading that servers and clients share: a certificate with its key, and the crypto provider. Errors of rustls get
//! the name of the file.

use std::path::PathBuf;
use std::sync::Arc;

use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{Error, InconsistentKeys, SupportedProtocolVersion, version};

use super::{TlsError, pem};
use crate::security::file::read_public;
use crate::security::{Secret, read_secret};

/// The versions of TLS that are accepted. The library doesn't have 1.0 and 1.1.
pub(super) static VERSIONS: [&SupportedProtocolVersion; 2] = [&version::TLS13, &version::TLS12];

/// The files of a certificate and its private key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IdentityFiles {
    /// A PEM file: the certificate, followed by any intermediates.
    pub cert: PathBuf,
    /// A PEM file: the certificate's private key. It must be readable only by its owner.
    pub key: PathBuf,
}

/// The contents of the files of an identity.
#[derive(PartialEq)]
pub(super) struct IdentityPem {
    cert: Vec<u8>,
    key: Secret,
}

impl IdentityFiles {
    pub(super) fn read(&self) -> Result<IdentityPem, TlsError> {
        Ok(IdentityPem { cert: read_public(&self.cert)?, key: read_secret(&self.key)? })
    }

    /// Parses the files into the certificate chain, leaf first, and the key.
    pub(super) fn parse(
        &self,
        identity: &IdentityPem,
    ) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), TlsError> {
        let chain = pem::certificates(&self.cert, &identity.cert)?;
        Ok((chain, pem::private_key(&self.key, &identity.key)?))
    }

    /// Translates the error with which rustls rejects the certificate or the key.
    pub(super) fn map_error(&self, error: &Error) -> TlsError {
        let reason = error.to_string();
        match error {
            Error::InconsistentKeys(InconsistentKeys::KeyMismatch) => {
                TlsError::KeyMismatch { cert: self.cert.clone(), key: self.key.clone() }
            }
            Error::InvalidCertificate(_) => {
                TlsError::BadCertificate { path: self.cert.clone(), reason }
            }
            _ => TlsError::BadKey { path: self.key.clone(), reason },
        }
    }
}

/// Returns the crypto provider. It prefers the hybrid post-quantum key exchange where both ends have it.
pub(super) fn provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}

pub(super) fn setup_error(error: impl ToString) -> TlsError {
    TlsError::Setup(error.to_string())
}
