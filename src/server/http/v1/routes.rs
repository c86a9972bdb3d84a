//! The routes of version 1, and the permission that each one requires.

use super::{
    about, append, bucket, cursors, groups, list, logs, servers, single, time, topic_append,
    topic_list, topics, truncate,
};
use crate::server::admission::{Action, Need, RequiredAccess};
use crate::server::http::resource::Resource;

const KNOWN: RequiredAccess = RequiredAccess::Known;
const PER_LOG: RequiredAccess = RequiredAccess::PerLog;
const APPEND: RequiredAccess = RequiredAccess::Needs(Need::Append);
const READ: RequiredAccess = RequiredAccess::Needs(Need::Read);
const SEE: RequiredAccess = RequiredAccess::Needs(Need::SeeOffsets);
const CREATE: RequiredAccess = RequiredAccess::Needs(Need::CreateTopic);
const CHANGE: RequiredAccess = RequiredAccess::Needs(Need::ChangeTopic);
const DELETE: RequiredAccess = RequiredAccess::Needs(Need::DeleteTopic);
const TRUNCATE: RequiredAccess = RequiredAccess::Needs(Need::Truncate);
const CURSORS: RequiredAccess = RequiredAccess::Needs(Need::InFile(Action::Consume));

/// The routes of this version. The default log and named ones have the same handlers.
pub(in crate::server::http) fn resources() -> Vec<Resource> {
    let records = |at: Resource| {
        at.with(append::__path_append, append::append, APPEND).with(
            list::__path_list,
            list::list,
            READ,
        )
    };
    let single = |at: Resource| at.with(single::__path_single, single::single, READ);
    let about = |at: Resource| at.with(about::__path_about, about::about, SEE);
    let truncate = |at: Resource| at.with(truncate::__path_truncate, truncate::truncate, TRUNCATE);
    let [bucket_status, bucket_flush] = of_bucket();
    let [all_topics, topic, forecast] = of_topics();
    vec![
        records(Resource::at("/v1/records")),
        single(Resource::at("/v1/records/{offset}")),
        about(Resource::at("/v1/log")),
        truncate(Resource::at("/v1/log/truncate")),
        Resource::at("/v1/servers").with(servers::__path_servers, servers::servers, KNOWN),
        Resource::at("/v1/time").with(time::__path_parse_time, time::parse_time, KNOWN),
        bucket_status,
        bucket_flush,
        Resource::at("/v1/logs").with(logs::__path_list_logs, logs::list_logs, KNOWN),
        about(Resource::at("/v1/logs/{log}"))
            .with(logs::__path_create_log, logs::create_log, CREATE)
            .with(logs::__path_configure_log, logs::configure_log, CHANGE)
            .with(logs::__path_delete_log, logs::delete_log, DELETE),
        records(Resource::at("/v1/logs/{log}/records")),
        single(Resource::at("/v1/logs/{log}/records/{offset}")),
        truncate(Resource::at("/v1/logs/{log}/truncate")),
        all_topics,
        topic,
        forecast,
        Resource::at("/v1/topics/{topic}/records")
            .with(topic_append::__path_append_to_topic, topic_append::append_to_topic, APPEND)
            .with(topic_list::__path_read_topic, topic_list::read_topic, READ),
        Resource::at("/v1/topics/{topic}/truncate").with(
            truncate::__path_truncate_topic,
            truncate::truncate_topic,
            TRUNCATE,
        ),
        Resource::at("/v1/logs/{log}/cursors").with(
            cursors::__path_list_cursors,
            cursors::list_cursors,
            CURSORS,
        ),
        Resource::at("/v1/logs/{log}/cursors/{cursor}")
            .with(cursors::__path_get_cursor, cursors::get_cursor, CURSORS)
            .with(cursors::__path_set_cursor, cursors::set_cursor, CURSORS)
            .with(cursors::__path_delete_cursor, cursors::delete_cursor, CURSORS),
        Resource::at("/v1/groups").with(groups::__path_list_groups, groups::list_groups, KNOWN),
        Resource::at("/v1/groups/{group}")
            .with(groups::__path_get_group, groups::get_group, PER_LOG)
            .with(groups::__path_delete_group, groups::delete_group, PER_LOG),
        Resource::at("/v1/groups/{group}/reset").with(
            groups::__path_reset_group,
            groups::reset_group,
            PER_LOG,
        ),
    ]
}

fn of_topics() -> [Resource; 3] {
    [
        Resource::at("/v1/topics").with(topics::__path_list_topics, topics::list_topics, KNOWN),
        Resource::at("/v1/topics/{topic}")
            .with(topics::__path_get_topic, topics::get_topic, PER_LOG)
            .with(topics::__path_create_topic, topics::create_topic, CREATE)
            .with(topics::__path_configure_topic, topics::configure_topic, CHANGE)
            .with(topics::__path_delete_topic, topics::delete_topic, DELETE),
        Resource::at("/v1/topics/{topic}/forecast").with(
            topics::__path_forecast,
            topics::forecast,
            CHANGE,
        ),
    ]
}

fn of_bucket() -> [Resource; 2] {
    let metrics = RequiredAccess::Needs(Need::InFile(Action::Metrics));
    [
        Resource::at("/v1/bucket").with(
            bucket::__path_bucket_status,
            bucket::bucket_status,
            metrics,
        ),
        Resource::at("/v1/bucket/flush").with(
            bucket::__path_flush_bucket,
            bucket::flush_bucket,
            PER_LOG,
        ),
    ]
}
