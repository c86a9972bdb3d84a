//! The port of `backup --metrics-addr`. It has no login, so it shows only two numbers, and names no topic.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

use super::age_watch::{SharedTime, age};
use crate::cli::commands::serve::{CANNOT_LISTEN, ListenAddress};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::system::blocking_client::runtime;
use crate::error::StableCode;
use crate::telemetry::{ExpositionFormat, standby_metrics};

/// These limits keep clients from using up the files and the memory that the backup needs.
const MAX_CONNECTIONS: usize = 32;
const MAX_REQUEST_BYTES: usize = 16 << 10;
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(5);

/// The pause after a connection couldn't be accepted, perhaps for lack of files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Opens the port. It closes when the returned runtime is dropped.
pub(super) fn open(
    address: &ListenAddress,
    time: &SharedTime,
    context: &Context,
) -> Result<Runtime, Failure> {
    let cannot_listen = |error: io::Error| {
        Failure::new(StableCode::Io, format!("{CANNOT_LISTEN} {address}: {error}"))
            .hint("give --metrics-addr an address of this machine with a free port")
    };
    let runtime = runtime()?;
    let addresses = address.resolve().map_err(cannot_listen)?;
    let listener = runtime.block_on(TcpListener::bind(&addresses[..])).map_err(cannot_listen)?;
    let bound = listener.local_addr().map_err(cannot_listen)?;
    context.note(&format!("the copy's age is at http://{bound}/metrics"));
    runtime.spawn(accept(listener, time.clone()));
    Ok(runtime)
}

async fn accept(listener: TcpListener, time: SharedTime) {
    let slots = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    while let Ok(slot) = Arc::clone(&slots).acquire_owned().await {
        let Ok((stream, _)) = listener.accept().await else {
            sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let time = time.clone();
        tokio::spawn(async move {
            serve(stream, time).await;
            drop(slot);
        });
    }
}

/// Serves one request.
async fn serve(stream: TcpStream, time: SharedTime) {
    let service = service_fn(move |request: hyper::Request<hyper::body::Incoming>| {
        std::future::ready(Ok::<_, Infallible>(respond(request.uri().path(), &time)))
    });
    let connection = http1::Builder::new()
        .keep_alive(false)
        .half_close(true)
        .max_buf_size(MAX_REQUEST_BYTES)
        .serve_connection(TokioIo::new(stream), service);
    // A client that is slow, or sends something else, only loses its own connection.
    let _ = timeout(CONNECTION_TIMEOUT, connection).await;
}

fn respond(path: &str, time: &SharedTime) -> Response<String> {
    if path != "/metrics" {
        let mut response = Response::new("this port serves only /metrics\n".to_owned());
        *response.status_mut() = StatusCode::NOT_FOUND;
        return response;
    }
    let as_of = time.get().unwrap_or_default();
    let mut response = Response::new(standby_metrics(age(&as_of), as_of.n_stalled()));
    let content_type = HeaderValue::from_static(ExpositionFormat::Classic.content_type());
    response.headers_mut().insert(CONTENT_TYPE, content_type);
    response
}
