//! A broker that passes requests on to a server, except for those to which a test responds itself.

use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;

use bytes::Bytes;

use super::support::Move;
use crate::broker::support::block_on;
use crate::kafka::{Fields, Response};
use crate::servers::{Servers, own_address};

/// A request that has arrived.
pub(super) struct Request {
    pub(super) api: i16,
    pub(super) version: i16,
    /// All that follows the client's id.
    pub(super) body: Response,
}

/// Returns all of a response that follows the correlation id, or `None` to have the server respond.
type Intercept = dyn Fn(Request) -> Option<Fields> + Send + Sync;

impl Move {
    /// Starts a source that tells its clients the address of a proxy. So only a client's first requests pass it by.
    pub(super) fn behind_proxy(
        intercept: impl Fn(Request) -> Option<Fields> + Send + Sync + 'static,
    ) -> Move {
        let address = own_address();
        let listener = TcpListener::bind(&address).expect("a free address");
        let source = block_on(Servers::standalone(&["--advertise-kafka", &address]));
        let server = source.kafka[0].clone();
        let intercept: Arc<Intercept> = Arc::new(intercept);
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let server = server.clone();
                let intercept = Arc::clone(&intercept);
                // An error means that one side has closed its connection.
                thread::spawn(move || relay(client, &server, &*intercept).is_err());
            }
        });
        Move::of(source)
    }

    /// The address of the proxy.
    pub(super) fn advertised(&self) -> &str {
        let mut flags = self.source.flags[0].iter().skip_while(|it| *it != "--advertise-kafka");
        flags.nth(1).expect("a source behind a proxy")
    }
}

fn relay(mut client: TcpStream, server: &str, intercept: &Intercept) -> io::Result<()> {
    let mut server = TcpStream::connect(server)?;
    loop {
        let frame = read_frame(&mut client)?;
        let mut body = Response(Bytes::copy_from_slice(&frame));
        let api = body.i16();
        let version = body.i16();
        let correlation_id = body.i32();
        let _client_id = body.string();
        let response = match intercept(Request { api, version, body }) {
            Some(fields) => Fields::default().i32(correlation_id).raw(&fields.0).0,
            None => {
                server.write_all(&Fields::default().bytes(&frame).0)?;
                read_frame(&mut server)?
            }
        };
        client.write_all(&Fields::default().bytes(&response).0)?;
    }
}

fn read_frame(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let mut frame = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut frame).map(|()| frame)
}
