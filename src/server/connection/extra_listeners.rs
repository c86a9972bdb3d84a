//! Lets one interface listen on two addresses, such as `127.0.0.1` and `::1`, with one limit for their connections.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use tokio::net::TcpListener;

use crate::locks::Mutex;

/// Each extra listener, by the address of its interface's main listener.
#[derive(Debug, Default)]
pub(crate) struct ExtraListeners(Mutex<BTreeMap<SocketAddr, TcpListener>>);

impl ExtraListeners {
    pub(crate) fn add(&self, main: SocketAddr, extra: TcpListener) {
        self.0.lock().insert(main, extra);
    }

    /// Returns all listeners of an interface.
    pub(crate) fn take_with(&self, main: TcpListener) -> Vec<TcpListener> {
        let extra = main.local_addr().ok().and_then(|address| self.0.lock().remove(&address));
        [main].into_iter().chain(extra).collect()
    }
}
