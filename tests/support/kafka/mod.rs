//! A small client of Kafka's protocol. It never retries, so tests see each response as it is.
//!
//! - `fields`: the fields of requests and responses
//! - `records`: record batches
//! - `topics` and `groups`: the calls, in the last versions before the flexible encoding
//! - `transactions`: a transactional producer

mod fields;
mod groups;
mod records;
mod topics;
mod transactions;

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

pub(crate) use self::fields::{Fields, Response};
pub(crate) use self::groups::{Commit, Join, Joined, Member};
pub(crate) use self::records::{
    Batch, CONTROL, HEADER_BYTES, Record, decode, position_after, put_varint,
};
pub(crate) use self::topics::{EARLIEST, LATEST};
pub(crate) use self::transactions::{LONG_TIMEOUT_MS, TRANSACTIONAL, Transactional};

/// A result, or Kafka's error code.
pub(crate) type Outcome<T> = Result<T, i16>;

/// The keys of the APIs.
pub(crate) mod api {
    pub(crate) const PRODUCE: i16 = 0;
    pub(crate) const FETCH: i16 = 1;
    pub(crate) const LIST_OFFSETS: i16 = 2;
    pub(crate) const METADATA: i16 = 3;
    pub(crate) const OFFSET_COMMIT: i16 = 8;
    pub(crate) const OFFSET_FETCH: i16 = 9;
    pub(crate) const FIND_COORDINATOR: i16 = 10;
    pub(crate) const JOIN_GROUP: i16 = 11;
    pub(crate) const HEARTBEAT: i16 = 12;
    pub(crate) const LEAVE_GROUP: i16 = 13;
    pub(crate) const SYNC_GROUP: i16 = 14;
    pub(crate) const DESCRIBE_GROUPS: i16 = 15;
    pub(crate) const LIST_GROUPS: i16 = 16;
    pub(crate) const SASL_HANDSHAKE: i16 = 17;
    pub(crate) const API_VERSIONS: i16 = 18;
    pub(crate) const CREATE_TOPICS: i16 = 19;
    pub(crate) const DELETE_TOPICS: i16 = 20;
    pub(crate) const DELETE_RECORDS: i16 = 21;
    pub(crate) const INIT_PRODUCER_ID: i16 = 22;
    pub(crate) const ADD_PARTITIONS_TO_TXN: i16 = 24;
    pub(crate) const ADD_OFFSETS_TO_TXN: i16 = 25;
    pub(crate) const END_TXN: i16 = 26;
    pub(crate) const TXN_OFFSET_COMMIT: i16 = 28;
    pub(crate) const DESCRIBE_CONFIGS: i16 = 32;
    pub(crate) const SASL_AUTHENTICATE: i16 = 36;
    pub(crate) const CREATE_PARTITIONS: i16 = 37;
    pub(crate) const DELETE_GROUPS: i16 = 42;
    pub(crate) const OFFSET_DELETE: i16 = 47;
}

/// The error codes, by their names in Kafka's specification.
pub(crate) mod code {
    pub(crate) const OFFSET_OUT_OF_RANGE: i16 = 1;
    pub(crate) const CORRUPT_MESSAGE: i16 = 2;
    pub(crate) const UNKNOWN_TOPIC_OR_PARTITION: i16 = 3;
    pub(crate) const NOT_LEADER_OR_FOLLOWER: i16 = 6;
    pub(crate) const REQUEST_TIMED_OUT: i16 = 7;
    pub(crate) const MESSAGE_TOO_LARGE: i16 = 10;
    pub(crate) const OFFSET_METADATA_TOO_LARGE: i16 = 12;
    pub(crate) const COORDINATOR_NOT_AVAILABLE: i16 = 15;
    pub(crate) const NOT_COORDINATOR: i16 = 16;
    pub(crate) const INVALID_TOPIC_EXCEPTION: i16 = 17;
    pub(crate) const ILLEGAL_GENERATION: i16 = 22;
    pub(crate) const INCONSISTENT_GROUP_PROTOCOL: i16 = 23;
    pub(crate) const INVALID_GROUP_ID: i16 = 24;
    pub(crate) const UNKNOWN_MEMBER_ID: i16 = 25;
    pub(crate) const INVALID_SESSION_TIMEOUT: i16 = 26;
    pub(crate) const REBALANCE_IN_PROGRESS: i16 = 27;
    pub(crate) const TOPIC_AUTHORIZATION_FAILED: i16 = 29;
    pub(crate) const GROUP_AUTHORIZATION_FAILED: i16 = 30;
    pub(crate) const INVALID_TIMESTAMP: i16 = 32;
    pub(crate) const UNSUPPORTED_SASL_MECHANISM: i16 = 33;
    pub(crate) const ILLEGAL_SASL_STATE: i16 = 34;
    pub(crate) const UNSUPPORTED_VERSION: i16 = 35;
    pub(crate) const TOPIC_ALREADY_EXISTS: i16 = 36;
    pub(crate) const INVALID_PARTITIONS: i16 = 37;
    pub(crate) const INVALID_REPLICATION_FACTOR: i16 = 38;
    pub(crate) const INVALID_REPLICA_ASSIGNMENT: i16 = 39;
    pub(crate) const INVALID_CONFIG: i16 = 40;
    pub(crate) const INVALID_REQUEST: i16 = 42;
    pub(crate) const POLICY_VIOLATION: i16 = 44;
    pub(crate) const OUT_OF_ORDER_SEQUENCE_NUMBER: i16 = 45;
    pub(crate) const INVALID_PRODUCER_EPOCH: i16 = 47;
    pub(crate) const INVALID_TXN_STATE: i16 = 48;
    pub(crate) const INVALID_PRODUCER_ID_MAPPING: i16 = 49;
    pub(crate) const INVALID_TRANSACTION_TIMEOUT: i16 = 50;
    pub(crate) const TRANSACTIONAL_ID_AUTHORIZATION_FAILED: i16 = 53;
    pub(crate) const SECURITY_DISABLED: i16 = 54;
    pub(crate) const OPERATION_NOT_ATTEMPTED: i16 = 55;
    pub(crate) const SASL_AUTHENTICATION_FAILED: i16 = 58;
    pub(crate) const UNKNOWN_PRODUCER_ID: i16 = 59;
    pub(crate) const NON_EMPTY_GROUP: i16 = 68;
    pub(crate) const GROUP_ID_NOT_FOUND: i16 = 69;
    pub(crate) const MEMBER_ID_REQUIRED: i16 = 79;
    pub(crate) const GROUP_MAX_SIZE_REACHED: i16 = 81;
    pub(crate) const FENCED_INSTANCE_ID: i16 = 82;
    pub(crate) const NO_REASSIGNMENT_IN_PROGRESS: i16 = 85;
    pub(crate) const GROUP_SUBSCRIBED_TO_TOPIC: i16 = 86;
    pub(crate) const INVALID_RECORD: i16 = 87;
    pub(crate) const UNSTABLE_OFFSET_COMMIT: i16 = 88;
    pub(crate) const PRODUCER_FENCED: i16 = 90;
    pub(crate) const RESOURCE_NOT_FOUND: i16 = 91;
    pub(crate) const DUPLICATE_RESOURCE: i16 = 92;
    pub(crate) const UNACCEPTABLE_CREDENTIAL: i16 = 93;
    pub(crate) const UNKNOWN_TOPIC_ID: i16 = 100;
    pub(crate) const TRANSACTIONAL_ID_NOT_FOUND: i16 = 105;
    pub(crate) const FENCED_MEMBER_EPOCH: i16 = 110;
    pub(crate) const UNRELEASED_INSTANCE_ID: i16 = 111;
    pub(crate) const UNSUPPORTED_ASSIGNOR: i16 = 112;
    pub(crate) const STALE_MEMBER_EPOCH: i16 = 113;
    pub(crate) const MISMATCHED_ENDPOINT_TYPE: i16 = 114;
    pub(crate) const TRANSACTION_ABORTABLE: i16 = 120;
}

pub(crate) const CORRELATION_ID: i32 = 7;

/// The time after which a wait for a response fails.
const PATIENCE: Duration = Duration::from_secs(60);

/// Returns a request with its header, but without its length.
pub(crate) fn request(api: i16, version: i16, body: &Fields) -> Vec<u8> {
    Fields::default().i16(api).i16(version).i32(CORRELATION_ID).string("test").raw(&body.0).0
}

/// A connection to one broker.
pub(crate) struct Connection(TcpStream);

impl Connection {
    pub(crate) fn to(address: &str) -> Connection {
        let stream = TcpStream::connect(address).expect("connected");
        stream.set_read_timeout(Some(PATIENCE)).expect("a timeout");
        stream.set_nodelay(true).expect("no delay");
        Connection(stream)
    }

    /// Connects, and names the client's library in ApiVersions.
    pub(crate) fn of_software(address: &str, name: &str, version: &str) -> Connection {
        let mut connection = Connection::to(address);
        let software = Fields::default().i8(0).compact(name).compact(version).i8(0);
        assert_eq!(connection.call(api::API_VERSIONS, 3, &software).outcome(), Ok(()));
        connection
    }

    /// Sends these bytes as one request.
    pub(crate) fn send_frame(&mut self, request: &[u8]) -> &mut Connection {
        self.0.write_all(&Fields::default().bytes(request).0).expect("sent");
        self
    }

    pub(crate) fn send(&mut self, api: i16, version: i16, body: &Fields) -> &mut Connection {
        self.send_frame(&request(api, version, body))
    }

    /// Waits for the next response, with its header; `None` if the broker closes the connection instead.
    pub(crate) fn try_receive_frame(&mut self) -> Option<bytes::Bytes> {
        let mut length = [0; 4];
        match self.0.read_exact(&mut length).map_err(|error| error.kind()) {
            Err(ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset) => return None,
            read => read.expect("a response in time"),
        }
        let mut bytes = vec![0; u32::from_be_bytes(length) as usize];
        self.0.read_exact(&mut bytes).expect("a whole response");
        Some(bytes.into())
    }

    /// Like [`Connection::try_receive_frame`], without the correlation id.
    pub(crate) fn try_receive(&mut self) -> Option<Response> {
        let mut response = Response(self.try_receive_frame()?);
        assert_eq!(response.i32(), CORRELATION_ID);
        Some(response)
    }

    pub(crate) fn receive(&mut self) -> Response {
        self.try_receive().expect("the connection stays open")
    }

    pub(crate) fn call(&mut self, api: i16, version: i16, body: &Fields) -> Response {
        self.send(api, version, body).receive()
    }
}
