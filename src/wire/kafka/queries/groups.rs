//! The requests to a group coordinator: for its groups, their members, and their committed offsets.

use std::ops::RangeInclusive;

use super::super::api_key::ApiKey;
use super::super::reader::{Decoded, Malformed, Reader, Topics};
use super::super::writer::Writer;
use super::Query;

pub(crate) struct ListGroups;

#[derive(Debug)]
pub(crate) struct ListedGroup {
    pub(crate) name: String,
    /// Empty before Kafka 2.6.
    pub(crate) state: String,
    /// `classic`, `consumer`, `share` or `streams`, in lower case. Empty before Kafka 3.8.
    pub(crate) group_type: String,
}

impl Query for ListGroups {
    /// The error code, and the groups that this broker coordinates.
    type Response = (i16, Vec<ListedGroup>);

    const API: ApiKey = ApiKey::ListGroups;
    const VERSIONS: RangeInclusive<i16> = 1..=5;

    fn encode(&self, out: &mut Writer) {
        out.since(4, |states| states.count(0)).since(5, |types| types.count(0));
    }

    fn decode(r: &mut Reader) -> Decoded<Self::Response> {
        let _throttle_ms = r.i32()?;
        let group = |r: &mut Reader| {
            let name = r.string()?;
            let _protocol_type = r.string()?;
            Ok(ListedGroup {
                name,
                state: r.since(4, Reader::string)?,
                group_type: r.since(5, Reader::string)?.to_ascii_lowercase(),
            })
        };
        Ok((r.i16()?, r.array(group)?))
    }
}

/// Asks which broker coordinates a group.
pub(crate) struct FindCoordinator<'a> {
    pub(crate) group: &'a str,
}

#[derive(Debug)]
pub(crate) struct Coordinator {
    pub(crate) error: i16,
    pub(crate) host: String,
    pub(crate) port: i32,
}

impl Query for FindCoordinator<'_> {
    type Response = Coordinator;

    const API: ApiKey = ApiKey::FindCoordinator;
    const VERSIONS: RangeInclusive<i16> = 1..=2;

    fn encode(&self, out: &mut Writer) {
        const OF_GROUP: i8 = 0;
        out.string(self.group).i8(OF_GROUP);
    }

    fn decode(r: &mut Reader) -> Decoded<Coordinator> {
        let _throttle_ms = r.i32()?;
        let error = r.i16()?;
        let _message_and_node = (r.string()?, r.i32()?);
        Ok(Coordinator { error, host: r.string()?, port: r.i32()? })
    }
}

#[derive(Debug)]
pub(crate) struct DescribedGroup {
    pub(crate) error: i16,
    pub(crate) state: String,
    pub(crate) n_members: usize,
}

fn only(mut groups: Vec<DescribedGroup>) -> Decoded<DescribedGroup> {
    groups.pop().ok_or(Malformed("it lacks the group"))
}

/// Describes a group with the classic protocol.
pub(crate) struct DescribeGroups<'a> {
    pub(crate) group: &'a str,
}

impl Query for DescribeGroups<'_> {
    type Response = DescribedGroup;

    const API: ApiKey = ApiKey::DescribeGroups;
    const VERSIONS: RangeInclusive<i16> = 1..=2;

    fn encode(&self, out: &mut Writer) {
        out.count(1).string(self.group);
    }

    fn decode(r: &mut Reader) -> Decoded<DescribedGroup> {
        let _throttle_ms = r.i32()?;
        let member = |r: &mut Reader| {
            let _id_client_and_host = (r.string()?, r.string()?, r.string()?);
            let _subscription_and_assignment = (r.bytes()?, r.bytes()?);
            Ok(())
        };
        only(r.array(|r| {
            let error = r.i16()?;
            let _name = r.string()?;
            let state = r.string()?;
            let _protocol_type_and_name = (r.string()?, r.string()?);
            Ok(DescribedGroup { error, state, n_members: r.array(member)?.len() })
        })?)
    }
}

/// Describes a group with the consumer protocol of KIP-848, which DescribeGroups doesn't find.
pub(crate) struct ConsumerGroupDescribe<'a> {
    pub(crate) group: &'a str,
}

impl Query for ConsumerGroupDescribe<'_> {
    type Response = DescribedGroup;

    const API: ApiKey = ApiKey::ConsumerGroupDescribe;
    const VERSIONS: RangeInclusive<i16> = 0..=0;

    fn encode(&self, out: &mut Writer) {
        let with_permissions = false;
        out.count(1).string(self.group).bool(with_permissions);
    }

    fn decode(r: &mut Reader) -> Decoded<DescribedGroup> {
        let _throttle_ms = r.i32()?;
        only(r.array(|r| {
            let error = r.i16()?;
            let _message_and_name = (r.string()?, r.string()?);
            let state = r.string()?;
            let _epochs_and_assignor = (r.i32()?, r.i32()?, r.string()?);
            let n_members = r.array(skip_consumer)?.len();
            let _operations = r.i32()?;
            Ok(DescribedGroup { error, state, n_members })
        })?)
    }
}

fn skip_consumer(r: &mut Reader) -> Decoded<()> {
    let _id_instance_and_rack = (r.string()?, r.string()?, r.string()?);
    let _epoch_client_and_host = (r.i32()?, r.string()?, r.string()?);
    let _topics_and_pattern = (r.values(Reader::string)?, r.string()?);
    for _current_and_target_assignment in 0..2 {
        r.array(|r| {
            r.uuid().and_then(|_| r.string()).and_then(|_| r.values(Reader::i32)).map(drop)
        })?;
        r.end()?;
    }
    Ok(())
}

/// Asks for all offsets that a group has committed. Offsets in an open transaction aren't among them.
pub(crate) struct OffsetFetch<'a> {
    pub(crate) group: &'a str,
}

#[derive(Debug)]
pub(crate) struct FetchedOffset {
    pub(crate) index: i32,
    /// -1 if there is none.
    pub(crate) offset: i64,
    pub(crate) metadata: String,
    pub(crate) error: i16,
}

impl Query for OffsetFetch<'_> {
    /// The offsets, and the group's error code.
    type Response = (Topics<FetchedOffset>, i16);

    const API: ApiKey = ApiKey::OffsetFetch;
    const VERSIONS: RangeInclusive<i16> = 3..=5;

    fn encode(&self, out: &mut Writer) {
        out.string(self.group).null_array();
    }

    fn decode(r: &mut Reader) -> Decoded<Self::Response> {
        let _throttle_ms = r.i32()?;
        let topics = r.topics(|r| {
            let index = r.i32()?;
            let offset = r.i64()?;
            let _leader_epoch = r.since(5, Reader::i32)?;
            Ok(FetchedOffset { index, offset, metadata: r.string()?, error: r.i16()? })
        })?;
        Ok((topics, r.i16()?))
    }
}
