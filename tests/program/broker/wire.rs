//! A connection whose messages the crate kafka-protocol encodes and decodes.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Debug;

use bytes::Bytes;
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};

use crate::kafka::{CORRELATION_ID, Connection};

pub(crate) const CLIENT_ID: &str = "reference";

/// The crate's own trait of this name needs its feature `broker`, which doubles the time to build it.
pub(crate) trait Request: Encodable {
    const API: ApiKey;
    type Response: Decodable + Debug;
}

macro_rules! requests {
    ($($api:ident: $request:ty => $response:ty,)*) => {
        $(impl Request for $request {
            const API: ApiKey = ApiKey::$api;
            type Response = $response;
        })*

        /// Decodes the response of any API, with its header, and prints it with `Debug`.
        pub(crate) fn response_as_text(api: ApiKey, version: i16, mut frame: Bytes) -> String {
            ResponseHeader::decode(&mut frame, api.response_header_version(version)).expect("a header");
            match api {
                $(ApiKey::$api => format!("{:?}", <$response>::decode(&mut frame, version).expect("a response")),)*
                _ => panic!("{api:?} isn't offered"),
            }
        }
    };
}

requests! {
    Produce: ProduceRequest => ProduceResponse,
    Fetch: FetchRequest => FetchResponse,
    ListOffsets: ListOffsetsRequest => ListOffsetsResponse,
    Metadata: MetadataRequest => MetadataResponse,
    OffsetCommit: OffsetCommitRequest => OffsetCommitResponse,
    OffsetFetch: OffsetFetchRequest => OffsetFetchResponse,
    FindCoordinator: FindCoordinatorRequest => FindCoordinatorResponse,
    JoinGroup: JoinGroupRequest => JoinGroupResponse,
    Heartbeat: HeartbeatRequest => HeartbeatResponse,
    LeaveGroup: LeaveGroupRequest => LeaveGroupResponse,
    SyncGroup: SyncGroupRequest => SyncGroupResponse,
    DescribeGroups: DescribeGroupsRequest => DescribeGroupsResponse,
    ListGroups: ListGroupsRequest => ListGroupsResponse,
    SaslHandshake: SaslHandshakeRequest => SaslHandshakeResponse,
    ApiVersions: ApiVersionsRequest => ApiVersionsResponse,
    CreateTopics: CreateTopicsRequest => CreateTopicsResponse,
    DeleteTopics: DeleteTopicsRequest => DeleteTopicsResponse,
    DeleteRecords: DeleteRecordsRequest => DeleteRecordsResponse,
    InitProducerId: InitProducerIdRequest => InitProducerIdResponse,
    AddPartitionsToTxn: AddPartitionsToTxnRequest => AddPartitionsToTxnResponse,
    AddOffsetsToTxn: AddOffsetsToTxnRequest => AddOffsetsToTxnResponse,
    EndTxn: EndTxnRequest => EndTxnResponse,
    TxnOffsetCommit: TxnOffsetCommitRequest => TxnOffsetCommitResponse,
    DescribeAcls: DescribeAclsRequest => DescribeAclsResponse,
    CreateAcls: CreateAclsRequest => CreateAclsResponse,
    DeleteAcls: DeleteAclsRequest => DeleteAclsResponse,
    DescribeConfigs: DescribeConfigsRequest => DescribeConfigsResponse,
    AlterConfigs: AlterConfigsRequest => AlterConfigsResponse,
    DescribeLogDirs: DescribeLogDirsRequest => DescribeLogDirsResponse,
    SaslAuthenticate: SaslAuthenticateRequest => SaslAuthenticateResponse,
    CreatePartitions: CreatePartitionsRequest => CreatePartitionsResponse,
    DeleteGroups: DeleteGroupsRequest => DeleteGroupsResponse,
    IncrementalAlterConfigs: IncrementalAlterConfigsRequest => IncrementalAlterConfigsResponse,
    AlterPartitionReassignments: AlterPartitionReassignmentsRequest => AlterPartitionReassignmentsResponse,
    ListPartitionReassignments: ListPartitionReassignmentsRequest => ListPartitionReassignmentsResponse,
    OffsetDelete: OffsetDeleteRequest => OffsetDeleteResponse,
    DescribeClientQuotas: DescribeClientQuotasRequest => DescribeClientQuotasResponse,
    DescribeUserScramCredentials: DescribeUserScramCredentialsRequest => DescribeUserScramCredentialsResponse,
    AlterUserScramCredentials: AlterUserScramCredentialsRequest => AlterUserScramCredentialsResponse,
    DescribeCluster: DescribeClusterRequest => DescribeClusterResponse,
    DescribeProducers: DescribeProducersRequest => DescribeProducersResponse,
    DescribeTransactions: DescribeTransactionsRequest => DescribeTransactionsResponse,
    ListTransactions: ListTransactionsRequest => ListTransactionsResponse,
    ConsumerGroupHeartbeat: ConsumerGroupHeartbeatRequest => ConsumerGroupHeartbeatResponse,
    ConsumerGroupDescribe: ConsumerGroupDescribeRequest => ConsumerGroupDescribeResponse,
}

/// Builds a structure with the wire's tagged fields. `[5..] field: value` sets a field only in these versions.
macro_rules! message {
    (@value $field:ident) => { $field };
    (@value $field:ident $value:expr) => { $value };
    ($wire:expr, $kind:path { $($([$versions:pat])? $field:ident $(: $value:expr)?),* $(,)? }) => {{
        let mut message = <$kind>::default().with_unknown_tagged_fields($wire.tags());
        $(if [$(matches!($wire.version, $versions),)? true][0] {
            message.$field = message!(@value $field $($value)?);
        })*
        message
    }};
}

pub(crate) use message;

/// Converts a string to any of the crate's types for names.
pub(crate) fn text<T: From<StrBytes>>(text: &str) -> T {
    StrBytes::from_string(text.to_owned()).into()
}

pub(crate) fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

/// Returns the only element of a response's array.
#[track_caller]
pub(crate) fn only<T: Debug>(elements: &[T]) -> &T {
    assert_eq!(elements.len(), 1, "{elements:?}");
    &elements[0]
}

/// Returns the only element that matches. Kafka promises no order in most responses.
#[track_caller]
pub(crate) fn find<T: Debug>(elements: &[T], matches: impl Fn(&T) -> bool) -> &T {
    let found = Vec::from_iter(elements.iter().filter(|element| matches(element)));
    assert_eq!(found.len(), 1, "{elements:?}");
    found[0]
}

/// A connection that sends each request in one version.
pub(crate) struct Wire {
    connection: RefCell<Connection>,
    pub(crate) version: i16,
    has_tags: bool,
}

impl Wire {
    pub(crate) fn new(connection: Connection, version: i16) -> Wire {
        Wire { connection: RefCell::new(connection), version, has_tags: false }
    }

    pub(crate) fn with_tags(self, has_tags: bool) -> Wire {
        Wire { has_tags, ..self }
    }

    pub(crate) fn into_connection(self) -> Connection {
        self.connection.into_inner()
    }

    /// Tagged fields that no version knows. Their tags and lengths take one byte and more.
    pub(crate) fn tags(&self) -> BTreeMap<i32, Bytes> {
        let tags = [(40, vec![0xff; 3]), (300, vec![0x80; 200]), (70_000, Vec::new())];
        tags.into_iter().filter(|_| self.has_tags).map(|(tag, value)| (tag, value.into())).collect()
    }

    /// Sends a request, and asserts that its response has exactly the fields of the version.
    #[track_caller]
    pub(crate) fn call<R: Request>(&self, request: &R) -> R::Response {
        let body = self.exchange(R::API, request).expect("the connection stays open");
        self.decode(R::API, body)
    }

    /// Returns the body of the response; `None` if the broker closes the connection instead.
    pub(crate) fn exchange(&self, api: ApiKey, request: &impl Encodable) -> Option<Bytes> {
        let header = message!(
            self,
            RequestHeader {
                request_api_key: api as i16,
                request_api_version: self.version,
                correlation_id: CORRELATION_ID,
                client_id: Some(text(CLIENT_ID)),
            }
        );
        let mut frame = Vec::new();
        header.encode(&mut frame, api.request_header_version(self.version)).expect("a header");
        request.encode(&mut frame, self.version).expect("a request of this version");
        let mut frame = self.connection.borrow_mut().send_frame(&frame).try_receive_frame()?;
        let header = ResponseHeader::decode(&mut frame, api.response_header_version(self.version));
        let expected = ResponseHeader::default().with_correlation_id(CORRELATION_ID);
        assert_eq!(header.ok(), Some(expected), "a MALFORMED header of {api:?}");
        Some(frame)
    }

    #[track_caller]
    pub(crate) fn decode<T: Decodable + Debug>(&self, api: ApiKey, mut body: Bytes) -> T {
        let context = format!("a MALFORMED response to {api:?} {}", self.version);
        let response = T::decode(&mut body, self.version);
        let response = response.unwrap_or_else(|error| panic!("{context}: {error}"));
        assert!(body.is_empty(), "{context}: {body:?} follows {response:?}");
        // A stray byte may pass for the count of tagged fields.
        let shown = format!("{response:?}");
        let mut tags = shown.split("unknown_tagged_fields: {").skip(1);
        assert!(tags.all(|rest| rest.starts_with('}')), "{context}: {shown}");
        response
    }
}
