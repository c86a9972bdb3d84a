//! Decodes the stored members of a consumer group, which are in Kafka's encoding. `docs/internals/format-catalog.md`
//! specifies it.

use std::collections::BTreeSet;

use crate::log::types::LogId;

/// The coordinator's generation floor is stored as a group of this name, without members.
pub(crate) const GENERATION_FLOOR: &str = "__proglog_generation_floor";

/// The protocol type whose subscriptions and assignments name topics.
pub(crate) const CONSUMER: &str = "consumer";

/// Topics, each with numbers of partitions.
pub(crate) type NumbersByTopic<'a> = Vec<(&'a str, Vec<u32>)>;

/// The state of a group, as its coordinator has stored it.
#[derive(Debug, Default)]
pub(crate) struct StoredGroup<'a> {
    pub(crate) is_rebalancing: bool,
    pub(crate) generation: i32,
    pub(crate) protocol_type: &'a str,
    pub(crate) protocol: &'a str,
    pub(crate) leader: &'a str,
    pub(crate) members: Vec<StoredMember<'a>>,
    /// The bytes after the members, which [`StoredGroup::consumers`] decodes.
    extension: &'a [u8],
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

/// What a group with the consumer protocol (KIP-848) stores about a member, in addition to [`StoredMember`].
#[derive(Debug)]
pub(crate) struct StoredConsumer<'a> {
    pub(crate) is_classic: bool,
    pub(crate) has_acknowledged: bool,
    pub(crate) has_left: bool,
    pub(crate) first_epoch: i32,
    pub(crate) epoch: i32,
    pub(crate) assignor: &'a str,
    pub(crate) pattern: &'a str,
    /// The topics to which the member subscribes by name.
    pub(crate) named: Vec<&'a str>,
    pub(crate) held: Vec<HeldTopic<'a>>,
}

/// A topic in which a member may still be reading partitions.
#[derive(Debug)]
pub(crate) struct HeldTopic<'a> {
    pub(crate) name: &'a str,
    pub(crate) id: LogId,
    /// The number of each partition, with the member's epoch when it got the partition.
    pub(crate) grants: Vec<(i32, i32)>,
}

/// The subscription of a classic consumer.
#[derive(Debug)]
pub(crate) struct ClassicSubscription<'a> {
    pub(crate) topics: Vec<&'a str>,
    /// The partitions that the consumer goes on reading during the rebalance.
    pub(crate) owned: NumbersByTopic<'a>,
}

impl<'a> StoredGroup<'a> {
    /// The formats have the same fields. They differ so that no reader takes a generation without assignments for a
    /// stable one.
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
            extension: fields.0,
        })
    }

    /// Whether a stored group has the consumer protocol. Only such a group is stable and has members, but no leader.
    pub(crate) fn is_converted(bytes: &[u8]) -> bool {
        let read = |fields: &mut Fields<'_>| {
            let is_stable = i8::from_be_bytes(fields.take()?) == StoredGroup::STABLE;
            let _generation_and_protocol = (fields.i32()?, fields.string()?, fields.string()?);
            Some(is_stable && fields.string()?.is_empty() && fields.i32()? > 0)
        };
        read(&mut Fields(bytes)) == Some(true)
    }

    /// The extension of each member. `None` for a classic group, or if the extension can't be read.
    pub(crate) fn consumers(&self) -> Option<Vec<StoredConsumer<'a>>> {
        let mut fields =
            Fields(self.extension.strip_prefix(&StoredConsumer::VERSION.to_be_bytes())?);
        self.members.iter().map(|_| StoredConsumer::read(&mut fields)).collect()
    }

    /// The topics to which a member subscribes. A classic member of a converted group may lack the group's assignor.
    pub(crate) fn subscribed(&self, member: &StoredMember<'a>) -> Vec<&'a str> {
        let of_group = member.protocols.iter().find(|(name, _)| *name == self.protocol);
        match of_group.or(member.protocols.first()) {
            Some((_, bytes)) if self.protocol_type == CONSUMER => entries(bytes, Fields::string),
            _ => Vec::new(),
        }
    }

    /// The topics to which members subscribe, or in which they may be reading.
    pub(crate) fn topics(&self) -> BTreeSet<&'a str> {
        let mut topics = BTreeSet::new();
        for member in &self.members {
            topics.extend(self.subscribed(member));
            topics.extend(self.assignment(member).into_iter().map(|(topic, _)| topic));
        }
        let held = self.consumers().into_iter().flatten().flat_map(|member| member.held);
        topics.extend(held.map(|topic| topic.name));
        topics
    }

    /// Whether a member may be reading one of these topics. Only the subscriptions of consumers can be decoded.
    pub(crate) fn may_consume<'t>(&self, mut topics: impl Iterator<Item = &'t str>) -> bool {
        let consumed = self.topics();
        self.protocol_type != CONSUMER || topics.any(|topic| consumed.contains(topic))
    }

    /// A member's partitions by topic. During a rebalance the stored ones are those of the previous generation.
    pub(crate) fn assignment(&self, member: &StoredMember<'a>) -> NumbersByTopic<'a> {
        if self.is_rebalancing || self.protocol_type != CONSUMER {
            return Vec::new();
        }
        decode_assignment(member.assignment)
    }
}

pub(crate) fn decode_assignment(bytes: &[u8]) -> NumbersByTopic<'_> {
    entries(bytes, Fields::numbers_of_topic)
}

/// The array with which a consumer's subscription or assignment begins in every version. Clients have written these
/// bytes, so malformed ones count as empty.
fn entries<'a, T>(bytes: &'a [u8], read: impl Fn(&mut Fields<'a>) -> Option<T>) -> Vec<T> {
    bytes.get(2..).and_then(|after_version| Fields(after_version).array(read)).unwrap_or_default()
}

impl<'a> ClassicSubscription<'a> {
    /// `None` if not even the topics can be read. Some clients claim a version whose other fields they don't write.
    pub(crate) fn decode(bytes: &'a [u8]) -> Option<ClassicSubscription<'a>> {
        let mut fields = Fields(bytes);
        let version = i16::from_be_bytes(fields.take()?);
        let topics = fields.array(Fields::string)?;
        let _nullable_user_data = fields.bytes();
        let owned = if version > 0 { fields.array(Fields::numbers_of_topic) } else { None };
        Some(ClassicSubscription { topics, owned: owned.unwrap_or_default() })
    }
}

impl<'a> StoredConsumer<'a> {
    /// The first byte of a group's extension.
    pub(crate) const VERSION: i8 = 1;

    fn read(fields: &mut Fields<'a>) -> Option<StoredConsumer<'a>> {
        let [is_classic, has_acknowledged, has_left] = fields.take()?.map(|byte| byte != 0);
        Some(StoredConsumer {
            is_classic,
            has_acknowledged,
            has_left,
            first_epoch: fields.i32()?,
            epoch: fields.i32()?,
            assignor: fields.string()?,
            pattern: fields.string()?,
            named: fields.array(Fields::string)?,
            held: fields.array(|fields| {
                Some(HeldTopic {
                    name: fields.string()?,
                    id: LogId(u64::from_be_bytes(fields.take()?)),
                    grants: fields.array(|fields| Some((fields.i32()?, fields.i32()?)))?,
                })
            })?,
        })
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

    fn numbers_of_topic(&mut self) -> Option<(&'a str, Vec<u32>)> {
        Some((self.string()?, self.array(|fields| fields.i32()?.try_into().ok())?))
    }

    /// Nothing is allocated for the count, so a wrong one fails at the end of the bytes.
    fn array<T>(&mut self, read: impl Fn(&mut Fields<'a>) -> Option<T>) -> Option<Vec<T>> {
        (0..self.i32()?).map(|_| read(self)).collect()
    }
}
