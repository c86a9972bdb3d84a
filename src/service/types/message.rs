//! Conversions between the service's types and the messages of gRPC, for servers and clients.

mod catalog;
mod groups;
mod restore;

use std::time::Duration;

use bytes::Bytes;

use crate::log::LogName;
use crate::service::{
    Checksums, ClusterChange, ClusterInfo, Durability, Header, Missing, NewRecord, Offset, Record,
    ServerInfo, ServerRole,
};
use crate::text::bucket_status::BucketStatus;
use crate::text::transaction_summary::TransactionSummary;
use crate::wire::v1::{self, change_cluster_request};

impl From<NewRecord> for v1::Record {
    fn from(record: NewRecord) -> v1::Record {
        v1::Record {
            value: record.value,
            key: record.key,
            headers: record.headers.into_iter().map(v1::Header::from).collect(),
            // In a message, 0 stands for no time.
            timestamp_us: record.timestamp_us.unwrap_or(0),
            r#type: record.record_type,
            ..v1::Record::default()
        }
    }
}

impl From<v1::Record> for NewRecord {
    /// Ignores the offset and the term, which the log assigns, and fields that only frames on disk have.
    fn from(record: v1::Record) -> NewRecord {
        NewRecord {
            value: record.value,
            key: record.key,
            headers: record.headers.into_iter().map(Header::from).collect(),
            timestamp_us: (record.timestamp_us != 0).then_some(record.timestamp_us),
            record_type: record.r#type,
        }
    }
}

impl From<Record> for v1::Record {
    fn from(record: Record) -> v1::Record {
        v1::Record {
            value: record.value,
            offset: record.offset.0,
            term: record.term,
            r#type: record.record_type,
            timestamp_us: record.timestamp_us.unwrap_or(0),
            key: record.key,
            headers: record.headers.into_iter().map(v1::Header::from).collect(),
            ..v1::Record::default()
        }
    }
}

impl From<v1::Record> for Record {
    fn from(record: v1::Record) -> Record {
        Record {
            offset: Offset(record.offset),
            value: record.value,
            key: record.key,
            headers: record.headers.into_iter().map(Header::from).collect(),
            timestamp_us: (record.timestamp_us != 0).then_some(record.timestamp_us),
            term: record.term,
            record_type: record.r#type,
        }
    }
}

impl From<Header> for v1::Header {
    fn from(header: Header) -> v1::Header {
        v1::Header { name: header.name, value: Bytes::from(header.value) }
    }
}

impl From<v1::Header> for Header {
    fn from(header: v1::Header) -> Header {
        Header { name: header.name, value: header.value.into() }
    }
}

impl From<Missing> for v1::Missing {
    fn from(missing: Missing) -> v1::Missing {
        v1::Missing {
            first_offset: missing.offsets.start.0,
            end_offset: missing.offsets.end.0,
            reason: missing.reason,
            lost: missing.is_lost,
        }
    }
}

impl From<v1::Missing> for Missing {
    fn from(missing: v1::Missing) -> Missing {
        Missing {
            offsets: Offset(missing.first_offset)..Offset(missing.end_offset),
            reason: missing.reason,
            is_lost: missing.lost,
        }
    }
}

impl From<Durability> for v1::Durability {
    fn from(durability: Durability) -> v1::Durability {
        match durability {
            Durability::Fsync => v1::Durability::Fsync,
            Durability::Os => v1::Durability::Os,
        }
    }
}

impl From<v1::Durability> for Durability {
    /// An unspecified durability counts as the weakest.
    fn from(durability: v1::Durability) -> Durability {
        match durability {
            v1::Durability::Fsync => Durability::Fsync,
            v1::Durability::Os | v1::Durability::Unspecified => Durability::Os,
        }
    }
}

impl From<Option<Checksums>> for v1::Checksums {
    fn from(checksums: Option<Checksums>) -> v1::Checksums {
        match checksums {
            None => v1::Checksums::Unspecified,
            Some(Checksums::None) => v1::Checksums::None,
            Some(Checksums::Some) => v1::Checksums::Some,
            Some(Checksums::All) => v1::Checksums::All,
        }
    }
}

impl From<v1::Checksums> for Option<Checksums> {
    fn from(checksums: v1::Checksums) -> Option<Checksums> {
        match checksums {
            v1::Checksums::Unspecified => None,
            v1::Checksums::None => Some(Checksums::None),
            v1::Checksums::Some => Some(Checksums::Some),
            v1::Checksums::All => Some(Checksums::All),
        }
    }
}

impl From<ClusterInfo> for v1::GetClusterResponse {
    fn from(cluster: ClusterInfo) -> v1::GetClusterResponse {
        let server = |server: ServerInfo| v1::ClusterMember {
            name: server.name,
            role: server.role.as_str().to_owned(),
            grpc_addr: server.grpc_address.unwrap_or_default(),
            external_grpc_addr: server.external_grpc_address.unwrap_or_default(),
            http_addr: server.http_address.unwrap_or_default(),
            peer_addr: server.peer_address,
            version: server.version,
            next_offset: server.next_offset.0,
            silence_ms: server
                .silence
                .map(|ago| u64::try_from(ago.as_millis()).unwrap_or(u64::MAX)),
            problem: server.problem.unwrap_or_default(),
            id: server.id,
            lag_records: server.lag_records,
            lag_ms: server.lag_ms,
            disk_percent: server.disk_percent.map(u32::from),
            clock_ms: server.clock_ms,
        };
        let ClusterInfo { id, seen_by, servers, problems } = cluster;
        let servers = servers.into_iter().map(server).collect();
        v1::GetClusterResponse { cluster_id: id, servers, problems, seen_by }
    }
}

impl From<v1::GetClusterResponse> for ClusterInfo {
    fn from(cluster: v1::GetClusterResponse) -> ClusterInfo {
        let text = |text: String| Some(text).filter(|text| !text.is_empty());
        let server = |server: v1::ClusterMember| ServerInfo {
            name: server.name,
            role: ServerRole::from_name(&server.role).unwrap_or_default(),
            http_address: text(server.http_addr),
            grpc_address: text(server.grpc_addr),
            external_grpc_address: text(server.external_grpc_addr),
            peer_address: server.peer_addr,
            version: server.version,
            next_offset: Offset(server.next_offset),
            silence: server.silence_ms.map(Duration::from_millis),
            problem: text(server.problem),
            id: server.id,
            lag_records: server.lag_records,
            lag_ms: server.lag_ms,
            disk_percent: server.disk_percent.and_then(|percent| u8::try_from(percent).ok()),
            clock_ms: server.clock_ms,
        };
        let v1::GetClusterResponse { cluster_id, servers, problems, seen_by } = cluster;
        let servers = servers.into_iter().map(server).collect();
        ClusterInfo { id: cluster_id, seen_by, servers, problems }
    }
}

impl From<ClusterChange> for change_cluster_request::Change {
    fn from(change: ClusterChange) -> change_cluster_request::Change {
        use change_cluster_request::Change;
        match change {
            ClusterChange::Add(name) => Change::Add(name),
            ClusterChange::Remove(name) => Change::Remove(name),
            ClusterChange::Replace(name) => Change::Replace(name),
            ClusterChange::Lead(name) => Change::Lead(name.unwrap_or_default()),
        }
    }
}

impl From<change_cluster_request::Change> for ClusterChange {
    fn from(change: change_cluster_request::Change) -> ClusterChange {
        use change_cluster_request::Change;
        match change {
            Change::Add(name) => ClusterChange::Add(name),
            Change::Remove(name) => ClusterChange::Remove(name),
            Change::Replace(name) => ClusterChange::Replace(name),
            Change::Lead(name) => ClusterChange::Lead(Some(name).filter(|name| !name.is_empty())),
        }
    }
}

// Converts the status of a bucket to and from its protobuf message.

/// Both types have the same fields, so one list serves both directions.
macro_rules! convert {
    ($from:path => $to:path) => {
        impl From<$from> for $to {
            fn from(status: $from) -> Self {
                Self {
                    url: status.url,
                    cycle: status.cycle,
                    cut_time: status.cut_time,
                    age_seconds: status.age_seconds,
                    waiting_bytes: status.waiting_bytes,
                    stored_bytes: status.stored_bytes,
                    fenced: status.fenced,
                    evicts: status.evicts,
                    omits_stored_access: status.omits_stored_access,
                    problems: status.problems,
                }
            }
        }
    };
}

convert!(BucketStatus => v1::BucketStatus);
convert!(v1::BucketStatus => BucketStatus);

// Conversions between listed transactional ids and their gRPC messages.

impl From<TransactionSummary> for v1::TransactionSummary {
    fn from(summary: TransactionSummary) -> v1::TransactionSummary {
        let log = |(name, offset): (LogName, Offset)| v1::TransactionLog {
            name: name.to_string(),
            offset: offset.0,
        };
        v1::TransactionSummary {
            id: summary.id,
            state: summary.state,
            producer_id: summary.producer_id,
            epoch: summary.epoch,
            timeout_ms: summary.timeout_ms,
            started_us: summary.started_us,
            used_us: summary.used_us,
            logs: summary.logs.into_iter().map(log).collect(),
            groups: summary.groups,
        }
    }
}

impl v1::TransactionSummary {
    /// `None` if the name of a log isn't valid.
    pub(crate) fn parse(self) -> Option<TransactionSummary> {
        let log =
            |log: v1::TransactionLog| Some((LogName::new(&log.name).ok()?, Offset(log.offset)));
        Some(TransactionSummary {
            logs: self.logs.into_iter().map(log).collect::<Option<_>>()?,
            id: self.id,
            state: self.state,
            producer_id: self.producer_id,
            epoch: self.epoch,
            timeout_ms: self.timeout_ms,
            started_us: self.started_us,
            used_us: self.used_us,
            groups: self.groups,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_comes_through_whole() {
        let header = Header { name: "name".to_owned(), value: b"\xFF".to_vec() };
        let record = Record {
            offset: Offset(7),
            value: Bytes::from_static(b"value"),
            key: Some(Bytes::new()),
            headers: vec![header.clone(), header],
            timestamp_us: Some(12),
            term: 3,
            record_type: 9,
        };
        let message = v1::Record::from(record.clone());
        assert_eq!(Record::from(message.clone()), record);
        let new = NewRecord::from(message);
        assert_eq!(NewRecord::from(v1::Record::from(new.clone())), new);
        assert_eq!((new.key, new.timestamp_us, new.record_type), (Some(Bytes::new()), Some(12), 9));
        assert_eq!(NewRecord::from(v1::Record::default()), NewRecord::default());
    }
}
