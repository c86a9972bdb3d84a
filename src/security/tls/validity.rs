//! The period in which a chain of certificates is valid, and a warning if that isn't now.

use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use jiff::Timestamp;
use rustls::pki_types::CertificateDer;
use x509_parser::parse_x509_certificate;

use super::TlsError;

/// The first and the last second in which a certificate is valid, in Unix time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Validity {
    pub(super) not_before: i64,
    pub(super) not_after: i64,
}

impl Validity {
    /// The period in which all certificates of a chain are valid. The chain begins with its leaf.
    pub(super) fn of_chain(
        chain: &[CertificateDer<'_>],
        path: &Path,
    ) -> Result<Validity, TlsError> {
        let mut validity = Validity::of(&chain[0], path)?;
        // A peer may not need an intermediate certificate that can't be parsed, so that is no error.
        for other in chain[1..].iter().filter_map(|other| Validity::of(other, path).ok()) {
            validity.not_before = validity.not_before.max(other.not_before);
            validity.not_after = validity.not_after.min(other.not_after);
        }
        Ok(validity)
    }

    fn of(certificate: &CertificateDer<'_>, path: &Path) -> Result<Validity, TlsError> {
        let (_, parsed) = parse_x509_certificate(certificate).map_err(|error| {
            TlsError::BadCertificate { path: path.to_owned(), reason: error.to_string() }
        })?;
        let validity = parsed.validity();
        Ok(Validity {
            not_before: validity.not_before.timestamp(),
            not_after: validity.not_after.timestamp(),
        })
    }

    /// Logs a warning unless the certificate is valid now. It's no error, since the clock may be wrong, and a server
    /// that doesn't start helps nobody.
    pub(super) fn warn_unless_now(self, path: &Path) {
        if let Some(warning) = self.warning(now()) {
            tracing::warn!("a certificate in {} {warning}", path.display());
        }
    }

    fn warning(self, now: i64) -> Option<String> {
        let not_before = date(self.not_before);
        let not_after = date(self.not_after);
        if now > self.not_after {
            Some(format!("expired at {not_after}: peers will reject it; replace it"))
        } else if now < self.not_before {
            Some(format!(
                "is not valid before {not_before}: peers will reject it; is the clock right?"
            ))
        } else {
            None
        }
    }
}

fn now() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_secs()).unwrap_or(i64::MAX)
}

/// Writes a time in Unix seconds as a date.
fn date(unix_s: i64) -> String {
    Timestamp::from_second(unix_s).map_or_else(|_| format!("second {unix_s}"), |it| it.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_valid_in_its_first_and_last_second() {
        let validity = Validity { not_before: 100, not_after: 200 };
        for now in [100, 150, 200] {
            assert_eq!(validity.warning(now), None, "{now}");
        }
        let early = validity.warning(99).expect("too early");
        assert!(early.contains("not valid before 1970-01-01T00:01:40Z"), "{early}");
        let late = validity.warning(201).expect("too late");
        assert!(late.contains("expired at 1970-01-01T00:03:20Z"), "{late}");
    }
}
