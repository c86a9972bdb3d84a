//! Lets a command find the server that has a directory open, so that a hint can name its address.
//!
//! The server listens on an abstract socket that is named after the directory's inode, and sends its address to whoever
//! connects. Unlike a file, that socket needs no place in the log's format and can't outlive the server, and it is seen
//! only in the network in which the address is valid. Only Linux has such sockets.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::unix::fs::MetadataExt;
use std::os::unix::net;
use std::path::Path;
use std::time::Duration;

use rustix::process::geteuid;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};
use tokio::time::timeout;

use super::blocking_client;
use crate::platform;

/// How long the report of an error may wait for a server's address.
const TIMEOUT: Duration = Duration::from_secs(1);

const MAX_MESSAGE_BYTES: u64 = 1024;

/// How a command on the same machine reaches a server.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub(crate) struct RunningServer {
    pub(crate) grpc: SocketAddr,
    /// Whether a client needs flags for TLS or for a login.
    pub(crate) is_protected: bool,
}

impl RunningServer {
    /// Publishes the address until the runtime ends. The caller has to hold the directory's lock.
    pub(crate) fn publish(mut self, dir: &Path) -> io::Result<()> {
        if self.grpc.ip().is_unspecified() {
            let is_v4 = self.grpc.is_ipv4();
            self.grpc.set_ip(if is_v4 {
                Ipv4Addr::LOCALHOST.into()
            } else {
                Ipv6Addr::LOCALHOST.into()
            });
        }
        let message = serde_json::to_vec(&self)?;
        let listener = net::UnixListener::bind_addr(&socket_address(dir)?)?;
        listener.set_nonblocking(true)?;
        let listener = UnixListener::from_std(listener)?;
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                // The message fits into the socket's buffer, so no client can make this wait.
                let _ = stream.write_all(&message).await;
            }
        });
        Ok(())
    }

    /// The server that has this directory, if one responds.
    pub(crate) fn of(dir: &Path) -> Option<RunningServer> {
        let runtime = blocking_client::runtime().ok()?;
        runtime.block_on(async { timeout(TIMEOUT, ask(dir)).await.ok()?.ok()? })
    }
}

/// `None` if the socket isn't to be trusted: anybody can listen under its name, and could attract the user's records.
async fn ask(dir: &Path) -> io::Result<Option<RunningServer>> {
    let stream = UnixStream::connect_addr(&socket_address(dir)?.into()).await?;
    let trusted_users = [0, geteuid().as_raw(), dir.metadata()?.uid()];
    if !trusted_users.contains(&stream.peer_cred()?.uid()) {
        return Ok(None);
    }
    let mut message = Vec::new();
    stream.take(MAX_MESSAGE_BYTES).read_to_end(&mut message).await?;
    Ok(Some(serde_json::from_slice(&message)?))
}

fn socket_address(dir: &Path) -> io::Result<net::SocketAddr> {
    let metadata = dir.metadata()?;
    platform::abstract_address(format!("proglog/{}/{}", metadata.dev(), metadata.ino()).as_bytes())
}
