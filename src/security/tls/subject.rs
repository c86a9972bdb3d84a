//! The subject of a client: the common name of its verified certificate.

use std::fmt;

use rustls::pki_types::CertificateDer;
use tokio_rustls::server::TlsStream;
use x509_parser::asn1_rs::Tag;
use x509_parser::parse_x509_certificate;
use x509_parser::x509::AttributeTypeAndValue;

use super::SubjectError;
use super::whole_name::whole_name;

/// The subject of a certificate, as ACLs name it: the exact text of the certificate, neither trimmed nor in another
/// case. It is never empty, and has no control characters.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct CertificateSubject {
    name: String,
    whole_name: String,
    expires_at_s: u64,
}

/// Returns the client's subject; `None` if it has no certificate, since none was required.
///
/// # Errors
/// The certificate is verified, but doesn't have exactly one valid common name.
pub(crate) fn peer_subject<S>(
    stream: &TlsStream<S>,
) -> Result<Option<CertificateSubject>, SubjectError> {
    let (_, connection) = stream.get_ref();
    let chain = connection.peer_certificates().unwrap_or_default();
    chain.first().map(CertificateSubject::of).transpose()
}

impl CertificateSubject {
    /// Reads the subject of a certificate, which the caller has verified.
    ///
    /// # Errors
    /// There isn't exactly one common name, or it is empty, has control characters or isn't UTF-8.
    pub(crate) fn of(certificate: &CertificateDer<'_>) -> Result<CertificateSubject, SubjectError> {
        let (_, certificate) =
            parse_x509_certificate(certificate).map_err(|_| SubjectError::Unreadable)?;
        let mut names = certificate.subject().iter_common_name();
        match (names.next(), names.count()) {
            (Some(name), 0) => {
                let not_after = certificate.validity().not_after.timestamp();
                let expires_at_s = u64::try_from(not_after).unwrap_or(0);
                let whole_name = whole_name(certificate.subject());
                text(name).map(|name| CertificateSubject { name, whole_name, expires_at_s })
            }
            (first, n_more) => {
                let n_names = usize::from(first.is_some()) + n_more;
                Err(SubjectError::NotOneName { n_names })
            }
        }
    }

    /// Returns the common name.
    #[must_use]
    pub(crate) fn as_str(&self) -> &str {
        &self.name
    }

    /// The whole name by RFC 2253, such as `CN=alice,O=Shop`.
    pub(crate) fn whole_name(&self) -> &str {
        &self.whole_name
    }

    /// Returns the last second in which the certificate is valid, in seconds since 1970.
    #[must_use]
    pub(crate) const fn expires_at_s(&self) -> u64 {
        self.expires_at_s
    }
}

/// Reads a name in an encoding whose bytes are the text. With others, the names of two certificates could look the
/// same.
fn text(name: &AttributeTypeAndValue<'_>) -> Result<String, SubjectError> {
    let is_text = matches!(name.attr_value().tag(), Tag::Utf8String | Tag::PrintableString);
    let text = str::from_utf8(name.as_slice()).map_err(|_| SubjectError::BadName)?;
    if !is_text || text.is_empty() || text.chars().any(char::is_control) {
        return Err(SubjectError::BadName);
    }
    Ok(text.to_owned())
}

impl fmt::Display for CertificateSubject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

impl AsRef<str> for CertificateSubject {
    fn as_ref(&self) -> &str {
        &self.name
    }
}
