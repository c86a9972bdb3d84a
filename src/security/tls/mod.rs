//! TLS 1.2 and 1.3 for servers and clients, by rustls: certificates from PEM files, which are loaded again when they
//! change, handshakes with a deadline, and the subject of client certificates.
//!
//! ```no_run
//! use std::sync::Arc;
//! use std::time::Duration;
//!
//! use proglog::security::tls::{Alpn, IdentityFiles, ServerTls, TlsFiles, peer_subject};
//!
//! # async fn example(stream: tokio::net::TcpStream) -> Result<(), Box<dyn std::error::Error>> {
//! let identity = IdentityFiles { cert: "server.pem".into(), key: "server-key.pem".into() };
//! let tls = Arc::new(ServerTls::load(TlsFiles { identity, client_ca: Some("ca.pem".into()) })?);
//! let reloading = Arc::clone(&tls).reload_every(Duration::from_secs(1));
//! tokio::spawn(reloading); // until it is aborted
//!
//! let acceptor = tls.acceptor(Alpn::Http1);
//! let stream = acceptor.accept(stream, Duration::from_secs(10)).await?;
//! let subject = peer_subject(&stream)?;
//! # Ok(())
//! # }
//! ```
//!
//! Invariants
//! - A handshake uses the certificates in force when it begins. Open connections stay as they are.
//! - Where client certificates are demanded, that of each connection is verified against the authorities in force, and
//!   sessions are never resumed. Otherwise a client could resume a session from a time when other authorities were
//!   trusted, or when its certificate hadn't expired.
//! - A subject is the exact text of a verified certificate's common name. A certificate without exactly one is an
//!   error.

mod accept;
mod client;
mod connect;
mod error;
mod load;
mod pem;
mod server;
mod subject;
#[cfg(test)]
mod tests;
mod validity;

pub use accept::{Alpn, TlsAcceptor};
pub use client::{ClientTls, ClientTlsOptions};
pub use connect::TlsConnector;
pub(crate) use connect::open;
pub use error::{AcceptError, ConnectError, SubjectError, TlsError};
pub use load::{IdentityFiles, Reloaded};
pub use server::{ServerTls, TlsFiles};
pub use subject::{CertificateSubject, peer_subject};
