//! Decodes the stored members of a consumer group, which are in Kafka's encoding. `docs/format.md` specifies it.

use std::collections::BTreeSet;

/// The coordinator's generation floor is stored as a group of this name, without members.
pub(crate) const GENERATION_FLOOR: &str = "__proglog_generation_floor";

/// The protocol type whose subscriptions and assignments name topics.
const CONSUMER: &str = "consumer";

/// The state of a group, as its coordinator has stored it.
#[derive(Debug, Default)]
pub(crate) struct StoredGroup<'a> {
    pub(crate) is_rebalancing: bool,
    pub(crate) generation: i32,
    pub(crate) protocol_type: &'a str,
    pub(crate) protocol: &'a str,
    pub(crate) leader: &'a str,
    pub(crate) members: Vec<StoredMember<'a>>,
}

#[derive(Debug)]
pub(crate) struct StoredMember<'a> {
    pub(crate) id: &'a str,
    pub(crate) instance: Option<&'a str>,
    pub(crate) client_id: &'a str,
    pub(crate) host: &'a str,
    pub(crate) session_timeout_ms: i32,
    pub(crate) rebalance_timeout_ms: i32,
    /// The member's assignors, each with its subscription.
    pub(crate) protocols: Vec<(&'a str, &'a [u8])>,
    pub(crate) assignment: &'a [u8],
}

impl<'a> StoredGroup<'a> {
    /// The formats have the same fields. They differ so that an earlier release, which knows only the first, never takes
    /// a generation without assignments for a stable one.
    pub(crate) const STABLE: i8 = 1;
    pub(crate) const REBALANCING: i8 = 2;

    /// `None` if the bytes are malformed, or of an unknown format.
    pub(crate) fn decode(bytes: &'a [u8]) -> Option<StoredGroup<'a>> {
        let mut fields = Fields(bytes);
        let is_rebalancing = match i8::from_be_bytes(fields.take()?) {
            StoredGroup::STABLE => false,
            StoredGroup::REBALANCING => true,
            _ => return None,
        };
        Some(StoredGroup {
            is_rebalancing,
            generation: fields.i32()?,
            protocol_type: fields.string()?,
            protocol: fields.string()?,
            leader: fields.string()?,
            members: fields.array(StoredMember::read)?,
        })
    }

    /// The topics to which members subscribe, or that are assigned to them.
    pub(crate) fn topics(&self) -> BTreeSet<&'a str> {
        let mut topics = BTreeSet::new();
        for member in &self.members {
            let subscription = member.protocols.iter().find(|(name, _)| *name == self.protocol);
            let subscribed = subscription.map(|(_, bytes)| self.entries(bytes, Fields::string));
            topics.extend(subscribed.unwrap_or_default());
            topics.extend(self.assignment(member).into_iter().map(|(topic, _)| topic));
        }
        topics
    }

    /// Whether a member may be reading one of these topics. Only the subscriptions of consumers can be decoded.
    pub(crate) fn may_consume<'t>(&self, mut topics: impl Iterator<Item = &'t str>) -> bool {
        let consumed = self.topics();
        self.protocol_type != CONSUMER || topics.any(|topic| consumed.contains(topic))
    }

    /// A member's partitions by topic. During a rebalance the stored ones are those of the previous generation.
    pub(crate) fn assignment(&self, member: &StoredMember<'a>) -> Vec<(&'a str, Vec<u32>)> {
        if self.is_rebalancing {
            return Vec::new();
        }
        self.entries(member.assignment, |fields| {
            Some((fields.string()?, fields.array(|fields| fields.i32()?.try_into().ok())?))
        })
    }

    /// The array with which a consumer's subscription or assignment begins in every version. Clients have written these
    /// bytes, so malformed ones count as empty.
    fn entries<T>(&self, bytes: &'a [u8], read: impl Fn(&mut Fields<'a>) -> Option<T>) -> Vec<T> {
        let after_version = bytes.get(2..).filter(|_| self.protocol_type == CONSUMER);
        after_version.and_then(|bytes| Fields(bytes).array(read)).unwrap_or_default()
    }
}

impl<'a> StoredMember<'a> {
    fn read(fields: &mut Fields<'a>) -> Option<StoredMember<'a>> {
        Some(StoredMember {
            id: fields.string()?,
            instance: fields.nullable_string()?,
            client_id: fields.string()?,
            host: fields.string()?,
            session_timeout_ms: fields.i32()?,
            rebalance_timeout_ms: fields.i32()?,
            protocols: fields.array(|fields| Some((fields.string()?, fields.bytes()?)))?,
            assignment: fields.bytes()?,
        })
    }
}

/// The fields that remain to be read.
struct Fields<'a>(&'a [u8]);

impl<'a> Fields<'a> {
    fn take<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.0.split_off(..N)?.try_into().ok()
    }

    fn i32(&mut self) -> Option<i32> {
        self.take().map(i32::from_be_bytes)
    }

    fn bytes(&mut self) -> Option<&'a [u8]> {
        let n_bytes = usize::try_from(self.i32()?).ok()?;
        self.0.split_off(..n_bytes)
    }

    fn nullable_string(&mut self) -> Option<Option<&'a str>> {
        let Ok(n_bytes) = usize::try_from(i16::from_be_bytes(self.take()?)) else {
            return Some(None);
        };
        str::from_utf8(self.0.split_off(..n_bytes)?).ok().map(Some)
    }

    fn string(&mut self) -> Option<&'a str> {
        self.nullable_string()?
    }

    /// Nothing is allocated for the count, so a wrong one fails at the end of the bytes.
    fn array<T>(&mut self, read: impl Fn(&mut Fields<'a>) -> Option<T>) -> Option<Vec<T>> {
        (0..self.i32()?).map(|_| read(self)).collect()
    }
}
