//! Connections of gRPC clients, the same for all servers.

#[path = "../../../../src/wire/shared_write.rs"]
mod shared_write;

use std::io;
use std::net::SocketAddr;

use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tonic::transport::{Channel, Endpoint, Uri};
use tower::service_fn;

use self::shared_write::SharedWrite;

/// Connects as proglog's own client does: all that is ready to be sent takes one system call. Clients in Go do so as
/// well, but bare `tonic` needs three for a request.
pub(crate) async fn connected(address: SocketAddr) -> Channel {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).expect("an address");
    let connector = service_fn(move |_: Uri| async move {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        io::Result::Ok(TokioIo::new(SharedWrite::new(stream)))
    });
    endpoint.connect_with_connector(connector).await.expect("connected")
}
