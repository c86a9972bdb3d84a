//! The target of a server benchmark: the call and the addresses.

/// The call that is measured, and the server's address, or those of several servers.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Service<'a> {
    /// gRPC's `Produce`.
    Produce(&'a str),
    /// gRPC's `Consume`, at random offsets.
    Consume(&'a str),
    /// HTTP's `POST /v1/records`.
    Post(&'a str),
}

impl Service<'_> {
    pub(super) const fn addresses(&self) -> &str {
        match self {
            Service::Produce(addresses)
            | Service::Consume(addresses)
            | Service::Post(addresses) => addresses,
        }
    }
}

/// A benchmark of a server.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ServerBench<'a> {
    pub(crate) service: Service<'a>,
    pub(crate) n_clients: u64,
    /// The number of records of all clients together.
    pub(crate) n_records: u64,
    pub(crate) record_bytes: u64,
}
