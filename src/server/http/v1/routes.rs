//! The routes of version 1, and the permission that each one requires.

use super::{
    about, append, bucket, cursors, groups, list, logs, servers, single, topic_append, topic_list,
    topics, truncate,
};
use crate::server::admission::{Access, Action};
use crate::server::http::resource::Resource;

const PRODUCE: Access = Access::Needs(Action::Produce);
const CONSUME: Access = Access::Needs(Action::Consume);
const ADMIN: Access = Access::Needs(Action::Admin);

/// The routes of this version. The default log and named ones have the same handlers.
pub(in crate::server::http) fn resources() -> Vec<Resource> {
    let records = |at: Resource| {
        at.with(append::__path_append, append::append, PRODUCE).with(
            list::__path_list,
            list::list,
            CONSUME,
        )
    };
    let single = |at: Resource| at.with(single::__path_single, single::single, CONSUME);
    let about = |at: Resource| at.with(about::__path_about, about::about, CONSUME);
    let truncate = |at: Resource| at.with(truncate::__path_truncate, truncate::truncate, ADMIN);
    let [bucket_status, bucket_flush] = of_bucket();
    vec![
        records(Resource::at("/v1/records")),
        single(Resource::at("/v1/records/{offset}")),
        about(Resource::at("/v1/log")),
        truncate(Resource::at("/v1/log/truncate")),
        Resource::at("/v1/servers").with(servers::__path_servers, servers::servers, Access::Known),
        bucket_status,
        bucket_flush,
        Resource::at("/v1/logs").with(logs::__path_list_logs, logs::list_logs, Access::Known),
        about(Resource::at("/v1/logs/{log}"))
            .with(logs::__path_create_log, logs::create_log, ADMIN)
            .with(logs::__path_configure_log, logs::configure_log, ADMIN)
            .with(logs::__path_delete_log, logs::delete_log, ADMIN),
        records(Resource::at("/v1/logs/{log}/records")),
        single(Resource::at("/v1/logs/{log}/records/{offset}")),
        truncate(Resource::at("/v1/logs/{log}/truncate")),
        Resource::at("/v1/topics").with(
            topics::__path_list_topics,
            topics::list_topics,
            Access::Known,
        ),
        Resource::at("/v1/topics/{topic}")
            .with(topics::__path_get_topic, topics::get_topic, Access::PerLog)
            .with(topics::__path_create_topic, topics::create_topic, ADMIN)
            .with(topics::__path_configure_topic, topics::configure_topic, ADMIN)
            .with(topics::__path_delete_topic, topics::delete_topic, ADMIN),
        Resource::at("/v1/topics/{topic}/records")
            .with(topic_append::__path_append_to_topic, topic_append::append_to_topic, PRODUCE)
            .with(topic_list::__path_read_topic, topic_list::read_topic, CONSUME),
        Resource::at("/v1/topics/{topic}/truncate").with(
            truncate::__path_truncate_topic,
            truncate::truncate_topic,
            ADMIN,
        ),
        Resource::at("/v1/logs/{log}/cursors").with(
            cursors::__path_list_cursors,
            cursors::list_cursors,
            CONSUME,
        ),
        Resource::at("/v1/logs/{log}/cursors/{cursor}")
            .with(cursors::__path_get_cursor, cursors::get_cursor, CONSUME)
            .with(cursors::__path_set_cursor, cursors::set_cursor, CONSUME)
            .with(cursors::__path_delete_cursor, cursors::delete_cursor, CONSUME),
        Resource::at("/v1/groups").with(
            groups::__path_list_groups,
            groups::list_groups,
            Access::Known,
        ),
        Resource::at("/v1/groups/{group}")
            .with(groups::__path_get_group, groups::get_group, Access::PerLog)
            .with(groups::__path_delete_group, groups::delete_group, Access::PerLog),
        Resource::at("/v1/groups/{group}/reset").with(
            groups::__path_reset_group,
            groups::reset_group,
            Access::PerLog,
        ),
    ]
}

fn of_bucket() -> [Resource; 2] {
    let metrics = Access::Needs(Action::Metrics);
    [
        Resource::at("/v1/bucket").with(
            bucket::__path_bucket_status,
            bucket::bucket_status,
            metrics,
        ),
        Resource::at("/v1/bucket/flush").with(
            bucket::__path_flush_bucket,
            bucket::flush_bucket,
            Access::PerLog,
        ),
    ]
}
