//! TLS 1.2 and 1.3 for servers and clients, by rustls: certificates from PEM files, which are reloaded when they
//! change, handshakes with a deadline, and the subject of client certificates.
//!
//! ```no_run
//! use std::sync::Arc;
//! use std::time::Duration;
//!
//! use proglog::security::tls::{IdentityFiles, ServerTls, TlsFiles};
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let identity = IdentityFiles { cert: "server.pem".into(), key: "server-key.pem".into() };
//! let tls = Arc::new(ServerTls::load(TlsFiles { identity, client_ca: Some("ca.pem".into()) })?);
//! let reloading = Arc::clone(&tls).reload_every(Duration::from_secs(1));
//! tokio::spawn(reloading); // until it is aborted
//! # Ok(())
//! # }
//! ```
//!
//! Invariants
//! - A handshake uses the certificates that are current when it begins. Open connections stay as they are.
//! - With mutual TLS, each client certificate is verified against the current CAs, and sessions are never resumed.
//!   Otherwise a client could resume a session from a time when other CAs were trusted, or when its certificate hadn't
//!   expired.
//! - A subject is the exact text of a verified certificate's common name. A certificate without exactly one is an
//!   error.

mod accept;
mod ca_bundle;
mod client;
mod connect;
mod error;
mod load;
mod other_client;
mod pem;
mod server;
mod subject;
#[cfg(test)]
mod tests;
mod validity;
mod whole_name;

pub(crate) use ca_bundle::system_ca_bundle;
pub use client::{ClientTls, ClientTlsOptions};
pub(crate) use connect::open;
pub use error::TlsError;
pub use load::{IdentityFiles, Reloaded};
pub(crate) use other_client::{NamedPem, client_config};
pub use server::{ServerTls, TlsFiles};

// Internals of the program, which were released as public.
#[doc(hidden)]
pub use self::{
    accept::{Alpn, TlsAcceptor},
    connect::TlsConnector,
    error::{AcceptError, ConnectError, SubjectError},
    subject::{CertificateSubject, peer_subject},
};
