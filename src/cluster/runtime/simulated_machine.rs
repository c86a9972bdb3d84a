//! Simulated machines, for the project's own tests. A simulation runs all nodes on one thread, each on its own runtime,
//! so the runtime identifies the machine.

use std::cell::RefCell;
use std::collections::HashMap;
use std::io;
use std::iter::{from_fn, once};
use std::sync::Arc;
use std::time::Duration;

use hyper_util::rt::TokioIo;
use tokio::runtime::{Handle, Id};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::task::JoinHandle;
use tokio::time::sleep;
use tonic::codegen::http::Uri;
use tonic::transport::{Channel, Endpoint};
use tower::service_fn;
use turmoil::net::TcpStream;

use crate::log::fs::FileSystem;

thread_local! {
    static MACHINES: RefCell<HashMap<Id, Machine>> = RefCell::default();
}

/// A simulated machine.
#[derive(Clone)]
pub struct Machine {
    /// The machine's file system.
    pub files: Arc<dyn FileSystem>,
    /// The latency of the next disk operation.
    pub wait: Arc<dyn Fn() -> Duration + Send + Sync>,
}

/// The machine of the runtime that runs now, if it is a simulated one.
pub(crate) fn current() -> Option<Machine> {
    let runtime = Handle::try_current().ok()?.id();
    MACHINES.with_borrow(|machines| machines.get(&runtime).cloned())
}

impl Machine {
    /// Makes this the machine of all nodes on the current runtime.
    pub fn enter(self) {
        MACHINES.with_borrow_mut(|machines| machines.insert(Handle::current().id(), self));
    }

    /// Runs a call with a simulated delay before it, and another one before its result.
    pub(crate) fn spawn_blocking<T: Send + 'static>(
        self,
        call: impl FnOnce() -> T + Send + 'static,
    ) -> JoinHandle<T> {
        tokio::spawn(async move {
            sleep((self.wait)()).await;
            let result = call();
            sleep((self.wait)()).await;
            result
        })
    }

    pub(crate) fn start_worker<T: Send + 'static>(
        self,
        mut queue: UnboundedReceiver<T>,
        mut work: impl FnMut(Vec<T>) + Send + 'static,
    ) {
        tokio::spawn(async move {
            while let Some(first) = queue.recv().await {
                sleep((self.wait)()).await;
                work(once(first).chain(from_fn(|| queue.try_recv().ok())).collect());
            }
        });
    }
}

pub(crate) fn connect_lazily(endpoint: &Endpoint) -> Channel {
    endpoint.connect_with_connector_lazy(service_fn(async |address: Uri| {
        let host = address.host().unwrap_or_default();
        let stream = TcpStream::connect((host, address.port_u16().unwrap_or_default())).await?;
        Ok::<_, io::Error>(TokioIo::new(stream))
    }))
}
