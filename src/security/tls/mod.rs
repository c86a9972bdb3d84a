//! TLS 1.2 and 1.3 for servers and clients, by rustls: certificates from PEM files, which are reloaded when they
//! change, handshakes with a deadline, and the subject of client certificates.
//!
//! Invariants
//! - A handshake uses the certificates that are current when it begins. Open connections stay as they are.
//! - With mutual TLS, each client certificate is verified against the current CAs, and sessions are never resumed.
//!   Otherwise a client could resume a session from a time when other CAs were trusted, or when its certificate hadn't
//!   expired.
//! - A subject is the exact text of a verified certificate's common name. A certificate without exactly one is an
//!   error.

mod ca_bundle;
mod client;
mod error;
pub(crate) mod for_tests;
mod load;
mod other_client;
mod pem;
mod server;
mod subject;
#[cfg(test)]
mod tests;
mod validity;

pub(crate) use ca_bundle::system_ca_bundle;
pub use client::{ClientTls, ClientTlsOptions};
pub(crate) use client::{TlsConnector, open};
pub use error::TlsError;
pub(crate) use error::{AcceptError, ConnectError, SubjectError};
pub use load::IdentityFiles;
pub(crate) use other_client::{NamedPem, client_config};
pub(crate) use server::{Alpn, ServerTls, TlsAcceptor, TlsFiles};
pub(crate) use subject::{CertificateSubject, peer_subject};
