//! Responds with `UNSUPPORTED_VERSION` to the client APIs of Kafka 4.1 that proglog doesn't offer.
//!
//! Kafka has no generic error response, so each API needs its own layout. Some responses have error codes only in the
//! elements of an array. For those, the request is decoded, and the response repeats each element with the error.

use super::error_code::{Failure, UNSUPPORTED_VERSION};
use super::reader::{Decoded, Malformed, Reader, Topics};
use super::request::Header;
use super::writer::Writer;

/// A function that reads as much of a request as it needs, and writes the response.
type Respond = fn(&mut Reader, &mut Rejection) -> Decoded<()>;

/// Each row has the API's key, its name, its last known version, its first flexible version, and the function that
/// writes its response.
const APIS: &[(i16, &str, i16, i16, Respond)] = &[
    (23, "OffsetForLeaderEpoch", 4, 4, offset_for_leader_epoch),
    (27, "WriteTxnMarkers", 1, 1, write_txn_markers),
    (34, "AlterReplicaLogDirs", 2, 2, alter_replica_log_dirs),
    (38, "CreateDelegationToken", 3, 2, create_delegation_token),
    (39, "RenewDelegationToken", 2, 2, |_, to| done(to.code().i64(-1).throttle(0))),
    (40, "ExpireDelegationToken", 2, 2, |_, to| done(to.code().i64(-1).throttle(0))),
    (41, "DescribeDelegationToken", 3, 2, |_, to| done(to.code().count(0).throttle(0))),
    (43, "ElectLeaders", 2, 2, elect_leaders),
    (49, "AlterClientQuotas", 1, 1, alter_client_quotas),
    (55, "DescribeQuorum", 2, 0, describe_quorum),
    (57, "UpdateFeatures", 2, 0, update_features),
    (64, "UnregisterBroker", 0, 0, |_, to| done(to.explained())),
    (71, "GetTelemetrySubscriptions", 0, 0, get_telemetry_subscriptions),
    (72, "PushTelemetry", 0, 0, |_, to| done(to.after_throttle())),
    (74, "ListConfigResources", 1, 0, |_, to| done(to.after_throttle().count(0))),
    (75, "DescribeTopicPartitions", 0, 0, describe_topic_partitions),
    (76, "ShareGroupHeartbeat", 1, 0, group_heartbeat),
    (77, "ShareGroupDescribe", 1, 0, describe_groups),
    (78, "ShareFetch", 1, 0, |_, to| {
        done(to.explained().since(1, |it| it.i32(0)).count(0).count(0))
    }),
    (79, "ShareAcknowledge", 1, 0, |_, to| done(to.explained().count(0).count(0))),
    (80, "AddRaftVoter", 1, 0, |_, to| done(to.explained())),
    (81, "RemoveRaftVoter", 0, 0, |_, to| done(to.explained())),
    (90, "DescribeShareGroupOffsets", 0, 0, describe_share_group_offsets),
    (91, "AlterShareGroupOffsets", 0, 0, |_, to| done(to.explained().count(0))),
    (92, "DeleteShareGroupOffsets", 0, 0, |_, to| done(to.explained().count(0))),
];

/// Builds the response that rejects a request. Fails if the API or its version is unknown, because the layout of the
/// response is then unknown too.
pub(super) fn reject(header: &Header, r: &mut Reader) -> Decoded<Writer> {
    let api = APIS
        .iter()
        .find(|(key, _, last, ..)| *key == header.api_key && (0..=*last).contains(&header.version));
    let &(_, name, _, first_flexible, respond) = api.ok_or(Malformed("this API isn't offered"))?;
    let is_flexible = header.version >= first_flexible;
    r.begin_body(is_flexible)?;
    let advice = if name.starts_with("Share") {
        ", since it has no share groups: use a consumer group"
    } else {
        ""
    };
    let mut rejection = Rejection {
        out: Writer::response(header.correlation_id, header.version, is_flexible),
        name,
        result: Err(UNSUPPORTED_VERSION.because(format!("proglog doesn't offer {name}{advice}"))),
    };
    respond(r, &mut rejection)?;
    Ok(rejection.out)
}

/// A response, and the error that it carries.
struct Rejection {
    out: Writer,
    name: &'static str,
    result: Result<(), Failure>,
}

impl Rejection {
    fn code(&mut self) -> &mut Writer {
        self.out.outcome(self.name, &self.result)
    }

    fn code_and_message(&mut self) -> &mut Writer {
        self.out.outcome(self.name, &self.result).message(&self.result)
    }

    fn after_throttle(&mut self) -> &mut Writer {
        self.out.throttle(0);
        self.code()
    }

    /// The throttle time, the code and the message, with which most responses begin.
    fn explained(&mut self) -> &mut Writer {
        self.out.throttle(0);
        self.code_and_message()
    }

    /// Writes an array of structures. `write` has to put the error code into each one.
    fn each<T>(
        &mut self,
        elements: Vec<T>,
        write: impl Fn(&mut Rejection, T) -> &mut Writer,
    ) -> &mut Writer {
        self.out.count(elements.len());
        for element in elements {
            write(self, element).end();
        }
        &mut self.out
    }

    /// Topics with their partitions. `write` adds the fields that follow a partition's number.
    fn partitions(&mut self, topics: Option<Topics<i32>>, write: Finish) -> &mut Writer {
        self.each(topics.unwrap_or_default(), |to, (name, numbers)| {
            to.out.string(&name);
            to.each(numbers, |to, number| {
                to.out.i32(number);
                write(to)
            })
        })
    }

    /// A response that only has the throttle time, and topics with their partitions.
    fn of_partitions(&mut self, topics: Option<Topics<i32>>, write: Finish) -> Decoded<()> {
        self.out.throttle(0);
        done(self.partitions(topics, write))
    }
}

/// Writes the last fields of an element.
type Finish = fn(&mut Rejection) -> &mut Writer;

/// The type of a request's field that is skipped, because the response doesn't repeat it.
enum Skipped {
    I8,
    I16,
    I32,
    I64,
    Text,
}

use Skipped::{I8, I16, I32, I64, Text};

fn skip(r: &mut Reader, fields: &[Skipped]) -> Decoded<()> {
    fields.iter().try_for_each(|field| match field {
        I8 => r.i8().map(drop),
        I16 => r.i16().map(drop),
        I32 => r.i32().map(drop),
        I64 => r.i64().map(drop),
        Text => r.string().map(drop),
    })
}

/// Returns the key with which a structure begins, and skips its other fields.
fn key<T>(key: T, r: &mut Reader, others: &[Skipped]) -> Decoded<T> {
    skip(r, others).map(|()| key)
}

const fn done(_: &mut Writer) -> Decoded<()> {
    Ok(())
}

fn offset_for_leader_epoch(r: &mut Reader, to: &mut Rejection) -> Decoded<()> {
    let _replica = r.since(3, Reader::i32)?;
    let epochs: &[Skipped] = if r.version < 2 { &[I32] } else { &[I32, I32] };
    let topics = r.topics(|r| key(r.i32()?, r, epochs))?;
    to.out.throttle(2);
    to.each(topics, |to, (name, numbers)| {
        to.out.string(&name);
        to.each(numbers, |to, number| to.code().i32(number).since(1, |out| out.i32(-1)).i64(-1))
    });
    Ok(())
}

fn write_txn_markers(r: &mut Reader, to: &mut Rejection) -> Decoded<()> {
    let markers = r.array(|r| {
        let producer = key(r.i64()?, r, &[I16, I8])?;
        let topics = key(r.partition_numbers()?, r, &[I32])?;
        Ok((producer, topics))
    })?;
    done(to.each(markers, |to, (producer, topics)| {
        to.out.i64(producer);
        to.partitions(topics, Rejection::code)
    }))
}

fn alter_replica_log_dirs(r: &mut Reader, to: &mut Rejection) -> Decoded<()> {
    let by_directory = r.array(|r| skip(r, &[Text]).and_then(|()| r.partition_numbers()))?;
    to.of_partitions(Some(by_directory.into_iter().flatten().flatten().collect()), Rejection::code)
}

fn create_delegation_token(_: &mut Reader, to: &mut Rejection) -> Decoded<()> {
    let out = to.code().string("").string("").since(3, |requester| requester.string("").string(""));
    done(out.i64(-1).i64(-1).i64(-1).string("").bytes(&[]).throttle(0))
}

fn elect_leaders(r: &mut Reader, to: &mut Rejection) -> Decoded<()> {
    match r.version {
        0 => to.of_partitions(r.partition_numbers()?, Rejection::code_and_message),
        _ => done(to.after_throttle().count(0)),
    }
}

fn alter_client_quotas(r: &mut Reader, to: &mut Rejection) -> Decoded<()> {
    let entities = r.array(|r| {
        let entity = r.array(|r| Ok((r.string()?, r.nullable_string()?)))?;
        let _changes = r.array(|r| skip(r, &[Text, I64, I8]))?;
        Ok(entity)
    })?;
    to.out.throttle(0);
    to.each(entities, |to, entity| {
        let out = to.code_and_message();
        out.array(entity, |out, (kind, name)| out.string(&kind).nullable_string(name.as_deref()))
    });
    Ok(())
}

fn describe_quorum(r: &mut Reader, to: &mut Rejection) -> Decoded<()> {
    match r.version {
        ..2 => done(to.code().count(0)),
        _ => done(to.code_and_message().count(0).count(0)),
    }
}

fn update_features(r: &mut Reader, to: &mut Rejection) -> Decoded<()> {
    let out = to.explained();
    done(if r.version < 2 { out.count(0) } else { out })
}

/// The final -1 encodes the assignment as a null structure.
fn group_heartbeat(_: &mut Reader, to: &mut Rejection) -> Decoded<()> {
    done(to.explained().nullable_string(None).i32(-1).i32(0).i8(-1))
}

fn describe_groups(r: &mut Reader, to: &mut Rejection) -> Decoded<()> {
    to.out.throttle(0);
    to.each(r.values(Reader::string)?, |to, group| {
        let out = to.code_and_message().string(&group).string("");
        out.i32(-1).i32(-1).string("").count(0).i32(i32::MIN)
    });
    Ok(())
}

fn get_telemetry_subscriptions(_: &mut Reader, to: &mut Rejection) -> Decoded<()> {
    done(to.after_throttle().uuid(0).i32(0).count(0).i32(0).i32(0).bool(false).count(0))
}

/// The final -1 encodes the next cursor as a null structure.
fn describe_topic_partitions(r: &mut Reader, to: &mut Rejection) -> Decoded<()> {
    to.out.throttle(0);
    to.each(r.array(Reader::string)?, |to, name| {
        to.code().string(&name).uuid(0).bool(false).count(0).i32(i32::MIN)
    });
    done(to.out.i8(-1))
}

fn describe_share_group_offsets(r: &mut Reader, to: &mut Rejection) -> Decoded<()> {
    let groups = r.array(|r| {
        let group = r.string()?;
        let _topics = r.partition_numbers()?;
        Ok(group)
    })?;
    to.out.throttle(0);
    done(to.each(groups, |to, group| {
        to.out.string(&group).count(0);
        to.code_and_message()
    }))
}
