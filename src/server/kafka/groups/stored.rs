//! A group as the catalog keeps it, in Kafka's encoding. `docs/format.md` specifies it.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use super::member::{Member, MemberMetadata};
use crate::server::kafka::protocol::reader::{Decoded, Malformed, Reader};
use crate::server::kafka::protocol::writer::Writer;

/// The formats have the same fields. They differ so that an earlier release, which knows only the first, never takes a
/// generation without assignments for a stable one.
const STABLE: i8 = 1;
const REBALANCING: i8 = 2;

/// Whether the group is stable; its generation; its protocol type, protocol and leader.
type Head<S> = (bool, i32, [S; 3]);

type Members<T> = BTreeMap<String, Member<T>>;

pub(super) fn encode<T>(
    (is_stable, generation, names): Head<&String>,
    members: &Members<T>,
) -> Vec<u8> {
    let mut out = Writer::bare();
    let [protocol_type, protocol, leader] = names;
    out.i8(if is_stable { STABLE } else { REBALANCING });
    out.i32(generation).string(protocol_type).string(protocol).string(leader);
    out.array(members, |out, (id, Member { metadata, assignment, .. })| {
        out.string(id).nullable_string(metadata.instance.as_deref());
        out.string(&metadata.client_id).string(&metadata.host);
        out.i32(metadata.session_timeout.as_millis() as i32)
            .i32(metadata.rebalance_timeout.as_millis() as i32);
        out.array(&metadata.protocols, |out, (name, bytes)| out.string(name).bytes(bytes))
            .bytes(assignment)
    });
    out.bytes
}

pub(super) fn decode<T>(bytes: &[u8], now: Instant) -> Decoded<(Head<String>, Members<T>)> {
    let r = &mut Reader::new(Bytes::copy_from_slice(bytes));
    let format = r.i8()?;
    if ![STABLE, REBALANCING].contains(&format) {
        return Err(Malformed("its format is unknown"));
    }
    let head = (format == STABLE, r.i32()?, [r.string()?, r.string()?, r.string()?]);
    let duration = |r: &mut Reader| Ok(Duration::from_millis(r.i32()?.unsigned_abs().into()));
    let members = r.array(|r| {
        let id = r.string()?;
        let metadata = MemberMetadata {
            instance: r.nullable_string()?,
            client_id: r.string()?,
            host: r.string()?,
            session_timeout: duration(r)?,
            rebalance_timeout: duration(r)?,
            protocols: r.array(|r| Ok((r.string()?, r.bytes()?.to_vec())))?,
        };
        Ok((id, Member { assignment: r.bytes()?.to_vec(), ..Member::new(metadata, now) }))
    })?;
    Ok((head, members.into_iter().collect()))
}
