//! Metadata and FindCoordinator: which topics exist, and where the leader is.

use std::collections::BTreeSet;

use super::nodes::Nodes;
use super::produce::no_transactions;
use super::topics::add_partitions;
use crate::log::{Catalog, LogName, LogSettings};
use crate::server::admission::Action;
use crate::server::kafka::call::{Call, partitions, topics};
use crate::server::kafka::protocol::error_code::{self as code, ErrorCode, Failure};
use crate::server::kafka::protocol::writer::Writer;

/// Says that the operations which a caller may use aren't listed.
pub(super) const NO_OPERATIONS: i32 = i32::MIN;

/// `None` if this node can't reach a quorum. A client would keep asking it, whatever the error.
pub(super) async fn describe(
    call: &Call<'_>,
    names: Option<BTreeSet<String>>,
    may_create: bool,
    out: &mut Writer,
) -> Option<()> {
    let (catalog, mut described) = (call.set.latest_catalog().await.ok()?, Vec::new());
    match names {
        Some(names) => {
            for name in names {
                let n_partitions = count_or_create(call, &catalog, &name, may_create).await;
                described.push((name, n_partitions));
            }
        }
        None => {
            let visible = topics(&catalog).filter(|name| call.caller.may_see(name));
            described.extend(
                visible.map(|name| (name.to_string(), Ok(partitions(&catalog, name).len()))),
            );
        }
    }
    let nodes = Nodes::of(call);
    let leader = nodes.leader.ok_or(code::LEADER_NOT_AVAILABLE);
    out.throttle(3).array(nodes.addresses.keys(), |out, id| {
        nodes.write(out, Some(*id)).since(1, |rack| rack.nullable_string(None))
    });
    out.since(2, |out| out.string(&nodes.cluster_id))
        .since(1, |controller| controller.i32(leader.unwrap_or(-1)));
    out.array(described, |out, (name, n_partitions)| {
        out.outcome(&n_partitions).string(&name).since(1, |is_internal| is_internal.bool(false));
        out.array(0..n_partitions.unwrap_or(0), |out, index| {
            out.outcome(&leader)
                .i32(index as i32)
                .i32(leader.unwrap_or(-1))
                .since(7, |epoch| epoch.i32(-1));
            out.array(&nodes.voters, |out, id| out.i32(*id))
                .array(&nodes.available_voters, |out, id| out.i32(*id));
            out.since(5, |offline| offline.count(0))
        });
        out.since(8, |out| out.i32(NO_OPERATIONS))
    });
    out.since(8, |out| out.i32(NO_OPERATIONS));
    Some(())
}

async fn count_or_create(
    call: &Call<'_>,
    catalog: &Catalog,
    name: &str,
    may_create: bool,
) -> Result<usize, ErrorCode> {
    let topic = call.visible_topic(name)?;
    let may_create = may_create && call.broker.topics.auto_create;
    match partitions(catalog, &topic).len() {
        0 if may_create && call.caller.may(&topic, Action::Produce) => {
            create(call, catalog, &topic).await
        }
        0 => Err(code::UNKNOWN_TOPIC_OR_PARTITION),
        n_partitions => Ok(n_partitions),
    }
}

async fn create(call: &Call<'_>, catalog: &Catalog, topic: &LogName) -> Result<usize, ErrorCode> {
    let n_partitions = call.broker.topics.n_partitions;
    let partitions = (0..n_partitions, LogSettings::default());
    let Err(Failure { code, message }) =
        add_partitions(call, catalog, topic, partitions, false).await
    else {
        return Ok(n_partitions as usize);
    };
    // The response has no room for the reason.
    if [code::POLICY_VIOLATION, code::INVALID_PARTITIONS].contains(&code) {
        let reason = message.unwrap_or_default();
        call.broker.rejections.warn_of_topic(call.client.address, topic.as_str(), &reason);
    }
    // After any other failure the client asks again: another one may be creating the topic.
    Err(if code == code::POLICY_VIOLATION { code } else { code::LEADER_NOT_AVAILABLE })
}

pub(super) fn find_coordinator(call: &Call<'_>, group: &str, is_for_group: bool, out: &mut Writer) {
    let nodes = Nodes::of(call);
    let checked = if is_for_group {
        call.check_group(group).map_err(Failure::from)
    } else {
        Err(no_transactions())
    };
    let leader = checked.and_then(|()| nodes.leader.ok_or(code::COORDINATOR_NOT_AVAILABLE.into()));
    out.throttle(1).outcome(&leader).since(1, |out| out.message(&leader));
    nodes.write(out, leader.ok());
}
