//! The errors of TLS: in files, with a client, and when connecting to a server. Each message is complete: no error
//! has a source that has to be printed as well.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use thiserror::Error;

use crate::security::FileError;

/// Why certificates or keys can't be used.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum TlsError {
    /// A file can't be read, or others have access to its secret.
    #[error(transparent)]
    File(#[from] FileError),
    /// A file isn't valid PEM.
    #[error("{} is not valid PEM: was it copied completely?", path.display())]
    NotPem {
        /// The file.
        path: PathBuf,
    },
    /// A file holds no certificate.
    #[error("there is no certificate in {}: it has to have a PEM block `BEGIN CERTIFICATE`, and be saved as UTF-8", path.display())]
    NoCertificate {
        /// The file.
        path: PathBuf,
    },
    /// A file holds no private key.
    #[error(
        "there is no private key in {}: it has to have a PEM block `BEGIN PRIVATE KEY`, not an encrypted one, and be saved as UTF-8",
        path.display()
    )]
    NoKey {
        /// The file.
        path: PathBuf,
    },
    /// A certificate is broken or not supported.
    #[error("a certificate in {} can't be used: {reason}", path.display())]
    BadCertificate {
        /// The file.
        path: PathBuf,
        /// The reason why the certificate is unusable.
        reason: String,
    },
    /// A private key is broken or not supported.
    #[error("the private key in {} can't be used: {reason}; use ECDSA P-256, Ed25519 or RSA", path.display())]
    BadKey {
        /// The file.
        path: PathBuf,
        /// The reason why the key is unusable.
        reason: String,
    },
    /// The private key doesn't belong to the certificate.
    #[error(
        "the private key in {} is not that of the first certificate in {}: replace both",
        key.display(),
        cert.display()
    )]
    KeyMismatch {
        /// The file of the certificate.
        cert: PathBuf,
        /// The file of the key.
        key: PathBuf,
    },
    /// The name isn't a valid server name.
    #[error("`{name}` is not a valid server name: use a DNS name or an IP address, without a port")]
    BadServerName {
        /// The name.
        name: String,
    },
    /// The TLS library rejected the configuration.
    #[error("can't set up TLS: {0}")]
    Setup(String),
}

/// Why the handshake with a client failed.
#[derive(Debug, Error)]
pub enum AcceptError {
    #[error("the TLS handshake wasn't done within {0:?}")]
    TimedOut(Duration),
    /// The client sent something else, such as a plain HTTP request.
    #[error("the client doesn't use TLS, which this server requires: use https, or --tls-ca")]
    NotTls,
    /// One side rejected the other's certificate, or they have no protocol or cipher in common.
    #[error("the TLS handshake failed: {0}")]
    Failed(io::Error),
}

/// Why a connection to a server failed.
#[derive(Debug, Error)]
pub enum ConnectError {
    #[error("`{0}` has no host and port")]
    NoAddress(String),
    /// The host can't be the name of a server.
    #[error(transparent)]
    BadServerName(#[from] TlsError),
    #[error("no connection with TLS within {0:?}")]
    TimedOut(Duration),
    /// The TCP connection failed.
    #[error("{0}")]
    Unreached(io::Error),
    /// One side rejected the other's certificate, or the server doesn't use TLS.
    #[error("the TLS handshake failed: {0}")]
    Failed(io::Error),
}

/// Why a verified certificate has no subject.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub(crate) enum SubjectError {
    #[error("the client's certificate can't be read")]
    Unreadable,
    #[error("the client's certificate has {n_names} common names (CN); it needs exactly one")]
    NotOneName { n_names: usize },
    #[error(
        "the common name (CN) of the client's certificate is empty, has control characters or isn't UTF-8"
    )]
    BadName,
}
