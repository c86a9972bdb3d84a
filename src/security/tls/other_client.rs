//! TLS for a client of another system's servers, whose certificates come as PEM from that system's configuration.

use std::path::PathBuf;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

use super::load::{VERSIONS, provider, setup_error};
use super::{IdentityFiles, TlsError, pem};
use crate::security::Secret;

/// PEM, with the name of the file or the setting that it comes from.
pub(crate) struct NamedPem {
    pub(crate) name: PathBuf,
    pub(crate) text: Secret,
}

/// `identity` is the client's certificate and its key. Without `checks_name`, a server's certificate may be for any
/// host, but one of the CAs still has to have signed it.
pub(crate) fn client_config(
    ca: &NamedPem,
    identity: Option<&[NamedPem; 2]>,
    checks_name: bool,
) -> Result<Arc<ClientConfig>, TlsError> {
    let roots = pem::ca_certificates(&ca.name, ca.text.expose())?;
    let builder = ClientConfig::builder_with_provider(provider());
    let builder = builder.with_protocol_versions(&VERSIONS).map_err(setup_error)?;
    let builder = if checks_name {
        builder.with_root_certificates(roots)
    } else {
        let algorithms = provider().signature_verification_algorithms;
        builder
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(AnyName { roots, algorithms }))
    };
    let Some([cert, key]) = identity else { return Ok(Arc::new(builder.with_no_client_auth())) };
    let chain = pem::certificates(&cert.name, cert.text.expose())?;
    let built = builder.with_client_auth_cert(chain, pem::private_key(&key.name, &key.text)?);
    let files = IdentityFiles { cert: cert.name.clone(), key: key.name.clone() };
    built.map(Arc::new).map_err(|error| files.map_error(&error))
}

/// Verifies all of a server's certificate except for its name.
#[derive(Debug)]
struct AnyName {
    roots: Arc<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for AnyName {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let cert = ParsedCertificate::try_from(end_entity)?;
        let algorithms = self.algorithms.all;
        verify_server_cert_signed_by_trust_anchor(
            &cert,
            &self.roots,
            intermediates,
            now,
            algorithms,
        )?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, cert, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, cert, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
