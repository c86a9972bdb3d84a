//! The subject of a client: the common name of its verified certificate.

use std::sync::Arc;

use rustls::pki_types::CertificateDer;
use tokio_rustls::server::TlsStream;
use x509_parser::asn1_rs::{Tag, ToDer};
use x509_parser::parse_x509_certificate;
use x509_parser::x509::{AttributeTypeAndValue, X509Name};

use super::SubjectError;

/// The subject of a certificate, as ACLs name it: the exact text of the certificate, neither trimmed nor in another
/// case. It is never empty, and has no control characters.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct CertificateSubject {
    /// The common name.
    pub(crate) name: Arc<str>,
    /// The whole name by RFC 2253, such as `CN=alice,O=Shop`.
    pub(crate) whole_name: Arc<str>,
    /// The last second in which the certificate is valid, in seconds since 1970.
    pub(crate) expires_at_s: u64,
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
    pub(crate) fn of(certificate: &CertificateDer<'_>) -> Result<CertificateSubject, SubjectError> {
        let (_, certificate) =
            parse_x509_certificate(certificate).map_err(|_| SubjectError::Unreadable)?;
        let names = Vec::from_iter(certificate.subject().iter_common_name());
        let [name] = names[..] else {
            return Err(SubjectError::NotOneName { n_names: names.len() });
        };
        let expires_at_s = u64::try_from(certificate.validity().not_after.timestamp()).unwrap_or(0);
        let whole_name = whole_name(certificate.subject()).into();
        Ok(CertificateSubject { name: text(name)?, whole_name, expires_at_s })
    }
}

/// Reads a name in an encoding whose bytes are the text. With others, the names of two certificates could look the
/// same.
fn text(name: &AttributeTypeAndValue<'_>) -> Result<Arc<str>, SubjectError> {
    let is_text = matches!(name.attr_value().tag(), Tag::Utf8String | Tag::PrintableString);
    let text = str::from_utf8(name.as_slice()).map_err(|_| SubjectError::BadName)?;
    if !is_text || text.is_empty() || text.chars().any(char::is_control) {
        return Err(SubjectError::BadName);
    }
    Ok(text.into())
}

/// All other attributes are named by their object identifiers.
const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

/// The types of values that Java 17 prints as text. It takes all of them for UTF-8.
const TEXTS: [Tag; 6] = [
    Tag::Utf8String,
    Tag::PrintableString,
    Tag::Ia5String,
    Tag::GeneralString,
    Tag::TeletexString,
    Tag::BmpString,
];

/// The whole name of a certificate by RFC 2253, exactly as Java prints it, since Kafka's rules have that text.
pub(super) fn whole_name(name: &X509Name<'_>) -> String {
    let parts = name.iter().map(|part| Vec::from_iter(part.iter().map(attribute)).join("+"));
    let mut parts = Vec::from_iter(parts);
    parts.reverse();
    parts.join(",")
}

fn attribute(attribute: &AttributeTypeAndValue<'_>) -> String {
    let identifier = attribute.attr_type().to_id_string();
    let keyword = KEYWORDS.iter().find(|(known, _)| *known == identifier).map(|(_, word)| *word);
    let value = attribute.attr_value();
    if let Some(keyword) = keyword
        && TEXTS.contains(&value.tag())
    {
        return format!("{keyword}={}", escape(&String::from_utf8_lossy(value.data)));
    }
    let digits = const_hex::encode(value.to_der_vec().unwrap_or_default());
    format!("{}=#{digits}", keyword.unwrap_or(&identifier))
}

fn escape(text: &str) -> String {
    const BLANKS: [char; 2] = [' ', '\r'];
    let inner =
        text.len() - text.trim_start_matches(BLANKS).len()..text.trim_end_matches(BLANKS).len();
    let mut escaped = String::new();
    for (at, character) in text.char_indices() {
        if character == '\0' {
            escaped.push_str("\\00");
            continue;
        }
        if !inner.contains(&at) || ",=+<>#;\"\\".contains(character) {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

#[cfg(test)]
mod tests {
    use x509_parser::asn1_rs::FromDer;

    use super::*;

    /// Java 17 has printed these names, with `new X500Principal(der).getName()`.
    #[test]
    fn names_equal_those_of_java() {
        for (digits, of_java) in [
            (
                "304e310b3009060355040613024445310a300806035504080c0142310a300806035504070c0143310d300b060355040a\
                 0c0453686f70310a3008060355040b0c0175310c300a06035504030c03616461",
                "CN=ada,OU=u,O=Shop,L=C,ST=B,C=DE",
            ),
            (
                "30173115301306035504030c0c612c3d2b3c3e233b225c2f62",
                "CN=a\\,\\=\\+\\<\\>\\#\\;\\\"\\\\/b",
            ),
            ("30123110300e06035504030c0720206120622020", "CN=\\ \\ a b\\ \\ "),
            (
                "302b310b3009060355040a0c022020310d300b060355040a0c0461000d62310d300b06035504030c045a6fc3ab",
                "CN=Zoë,O=a\\00\rb,O=\\ \\ ",
            ),
            (
                "302c310a300806035504030c01613112301006092a864886f70d0109011603614062310a30080603550405130137",
                "2.5.4.5=#130137,1.2.840.113549.1.9.1=#1603614062,CN=a",
            ),
            (
                "303e31133011060a0992268993f22c64011916036f7267310a300806035504090c0173311b300806035504030c016130\
                 0f060a0992268993f22c6401010c0175",
                "CN=a+UID=u,STREET=s,DC=org",
            ),
            (
                "3031310a3008060355040a1401eb310b3009060355040a1e0200eb310a3008060355040a120131310a30080603550403\
                 0c0161",
                "CN=a,O=#120131,O=\\00\u{fffd},O=\u{fffd}",
            ),
        ] {
            let byte = |at: usize| u8::from_str_radix(&digits[at..at + 2], 16).expect("digits");
            let der = Vec::from_iter((0..digits.len()).step_by(2).map(byte));
            let (_, name) = X509Name::from_der(&der).expect("a name");
            assert_eq!(whole_name(&name), of_java);
        }
    }
}
