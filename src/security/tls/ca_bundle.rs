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

/// The path of the file, if the system has one.
pub(crate) fn system_ca_bundle() -> Option<PathBuf> {
    if let Some(named) = std::env::var_os(VARIABLE).filter(|path| !path.is_empty()) {
        return Some(named.into());
    }
    FILES.iter().map(Path::new).find(|path| path.is_file()).map(Path::to_owned)
}
