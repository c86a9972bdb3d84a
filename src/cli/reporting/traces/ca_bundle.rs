//! Finds the file with the system's trusted CA certificates.

use std::path::{Path, PathBuf};

/// The variable that names another file, as for OpenSSL.
const VARIABLE: &str = "SSL_CERT_FILE";

/// The files of Debian and Alpine; Fedora and Red Hat; openSUSE; FreeBSD and macOS.
const FILES: [&str; 5] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/usr/local/etc/ssl/cert.pem",
    "/etc/ssl/cert.pem",
];

/// The path of the file.
pub(super) fn of_system() -> Result<PathBuf, String> {
    if let Some(named) = std::env::var_os(VARIABLE).filter(|path| !path.is_empty()) {
        return Ok(named.into());
    }
    let found = FILES.iter().map(Path::new).find(|path| path.is_file());
    found.map(Path::to_owned).ok_or_else(|| {
        "the system has no CA bundle; name one in OTEL_EXPORTER_OTLP_CERTIFICATE".into()
    })
}
