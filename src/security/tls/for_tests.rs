//! The private items of this module that `testing` offers to the project's tests.

use std::sync::Arc;
use std::time::Duration;

use super::{ClientTls, TlsConnector};

pub use super::server::{Alpn, TlsAcceptor};
pub use super::server::{ServerTls, TlsFiles};

/// The connector with which the client itself connects.
pub fn connector(tls: &Arc<ClientTls>, within: Duration) -> TlsConnector {
    tls.connector(within)
}
