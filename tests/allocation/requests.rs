//! Counts the allocations of a server for one append. The clients write prepared bytes, so they allocate nothing.

use std::io::{Read, Write};
use std::net::TcpStream;

use proglog::log::SyncPolicy;
use proglog::testing::server::{self, Listeners, ServerConfig};
use proglog::testing::service::LogRegistry;
use proglog::testing::standalone::LocalLogSet;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;

use crate::{n_allocations, open};

const N_REQUESTS: usize = 200;

/// The allocations for each call of `append`, after a warm-up.
fn per_request(mut append: impl FnMut()) -> usize {
    let mut run = || (0..N_REQUESTS).for_each(|_| append());
    run();
    n_allocations(run) / N_REQUESTS
}

fn over_http(mut stream: TcpStream) -> usize {
    let request = b"POST /v1/records HTTP/1.1\r\nHost: localhost\r\nContent-Type: text/plain\r\nContent-Length: 2\r\n\r\nhi";
    per_request(|| {
        stream.write_all(request).expect("sent");
        let mut response = [0; 512];
        let mut n_bytes = 0;
        while !response[..n_bytes].ends_with(b"}\n") {
            n_bytes +=
                stream.read(&mut response[n_bytes..]).ok().filter(|n| *n > 0).expect("a response");
        }
        assert!(response.starts_with(b"HTTP/1.1 201"));
    })
}

/// A frame of HTTP/2 for stream 0.
fn frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
    [&[0, 0, payload.len() as u8, kind, flags, 0, 0, 0, 0], payload].concat()
}

fn over_grpc(mut stream: TcpStream) -> usize {
    let preface = [&b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"[..], &frame(4, 0, b"")];
    stream.write_all(&preface.concat()).expect("sent");
    // POST, http, the path and the content type, in HPACK without indexing.
    let head = frame(1, 4, b"\x83\x86\x04\x13/log.v1.Log/Produce\x0F\x10\x10application/grpc");
    let mut call = [head.clone(), frame(0, 1, b"\0\0\0\0\x06\x0A\x04\x0A\x02hi")].concat();
    let mut ids = (1_u32..).step_by(2);
    per_request(|| {
        let id = ids.next().expect("an id").to_be_bytes();
        [0, head.len()].into_iter().for_each(|at| call[at + 5..at + 9].copy_from_slice(&id));
        stream.write_all(&call).expect("sent");
        let mut header = [0; 9];
        let mut payload = [0; 256];
        let mut has_message = false;
        while header[3..5] != [1, 5] {
            stream.read_exact(&mut header).expect("a frame");
            stream.read_exact(&mut payload[..header[2].into()]).expect("its payload");
            has_message |= header[3] == 0;
        }
        assert!(has_message, "the call has failed");
    })
}

/// Over HTTP, and over gRPC.
pub(crate) fn n_allocations_per_append() -> [usize; 2] {
    let dir = tempfile::tempdir().expect("a directory");
    let runtime = Runtime::new().expect("a runtime");
    let _within = runtime.enter();
    let logs = LocalLogSet::start(open(&dir, SyncPolicy::Never), <_>::default(), None);
    let logs = LogRegistry::of(logs.expect("storage threads").log());
    let [http, grpc] =
        [(); 2].map(|()| runtime.block_on(TcpListener::bind("127.0.0.1:0")).expect("a port"));
    let connect = |listener: &TcpListener| {
        TcpStream::connect(listener.local_addr().expect("an address")).expect("connected")
    };
    let clients = (connect(&http), connect(&grpc));
    let (_trigger, shutdown) = server::shutdown();
    let config = ServerConfig::for_records_of(1000);
    let listeners = Listeners { http: Some(http), grpc: Some(grpc) };
    runtime.spawn(server::Server::new(logs, config).run(listeners, shutdown));
    [over_http(clients.0), over_grpc(clients.1)]
}
