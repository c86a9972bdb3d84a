//! DescribeCluster and DescribeLogDirs.

use std::collections::{BTreeMap, BTreeSet};

use super::nodes::Nodes;
use super::operations::{self, NO_OPERATIONS};
use crate::log::LogName;
use crate::server::admission::{Action, Need};
use crate::server::kafka::call::{Call, partition_entry, partitions, topics};
use crate::service::DiskUse;
use crate::wire::kafka::error_code::{self as code, Failure};
use crate::wire::kafka::reader::Topics;
use crate::wire::kafka::writer::Writer;

/// The endpoint type of brokers.
const BROKERS: i8 = 1;

/// The name that is shown for a node's only data directory. The real path is never shown to clients.
const DIRECTORY: &str = "/proglog";

/// The sizes of partitions in bytes, by topic and partition number.
type Sizes = BTreeMap<String, BTreeMap<u32, u64>>;

pub(super) fn describe(
    call: &Call<'_>,
    with_operations: bool,
    endpoint_type: i8,
    out: &mut Writer,
) {
    let nodes = match endpoint_type {
        BROKERS => Ok(Nodes::of(call)),
        _ => Err(code::MISMATCHED_ENDPOINT_TYPE.into()),
    };
    out.throttle(0).outcome("the cluster", &nodes).message(&nodes).since(1, |out| out.i8(BROKERS));
    let nodes = nodes.unwrap_or_default();
    out.string(&nodes.cluster_id).i32(nodes.leader.unwrap_or(-1));
    nodes.write_all(out, 0);
    out.i32(if with_operations { operations::of_cluster(call) } else { NO_OPERATIONS });
}

/// Describes the partitions as they are stored on this node. As in Kafka, those that don't exist are left out.
pub(super) async fn describe_log_dirs(
    call: &Call<'_>,
    wanted: Option<Topics<i32>>,
    out: &mut Writer,
) {
    let measured = measure(call, wanted).await;
    out.throttle(0).since(3, |out| out.error(code::NONE));
    out.count(1).outcome(DIRECTORY, &measured).string(DIRECTORY);
    let (sizes, disk) = measured.unwrap_or_default();
    out.array(sizes, |out, (topic, sizes)| {
        out.string(&topic).array(sizes, |out, (number, n_bytes)| {
            let offset_lag = 0;
            let is_future = false;
            out.i32(number.cast_signed()).i64(n_bytes.cast_signed()).i64(offset_lag).bool(is_future)
        })
    });
    let total = disk.map_or(-1, |disk| disk.size_bytes.cast_signed());
    let usable = disk.map_or(-1, |disk| disk.available_bytes.cast_signed());
    out.since(4, |out| out.i64(total).i64(usable)).end();
}

async fn measure(
    call: &Call<'_>,
    wanted: Option<Topics<i32>>,
) -> Result<(Sizes, Option<DiskUse>), Failure> {
    let catalog = call.catalog().await?;
    let mut logs = Vec::new();
    match wanted {
        None => logs.extend(topics(&catalog).flat_map(|topic| partitions(&catalog, topic))),
        Some(wanted) => {
            for (name, numbers) in wanted {
                let Ok(topic) = call.topic_name(&name) else { continue };
                logs.extend(numbers.iter().filter_map(|it| partition_entry(&catalog, &topic, *it)));
            }
        }
    }
    let names = logs.iter().map(|log| &log.name);
    let visible =
        BTreeSet::from_iter(names.filter(|name| call.caller.may(name, Need::SeeSize)).cloned());
    let mut sizes = Sizes::new();
    for log in call.set.list(None, usize::MAX, move |name| visible.contains(name)).await? {
        let of_topic = sizes.entry(log.name.topic().to_owned()).or_default();
        of_topic.insert(log.name.partition_number(), log.size_bytes);
    }
    // The other interfaces show the disk's size and free space only in the metrics, so this needs the same permission.
    let default = LogName::default();
    if !call.caller.may(&default, Need::InFile(Action::Metrics)) {
        return Ok((sizes, None));
    }
    let log = call.set.get(&default, None).await.ok();
    Ok((sizes, log.and_then(|it| it.info().disk)))
}
