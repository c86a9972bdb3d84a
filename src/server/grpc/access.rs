//! The one table of methods, and who may call them. A method that isn't in it can't be called; a test checks that all
//! of ours are.

use hyper::HeaderMap;
use hyper::header::HeaderValue;

use super::status::of_denial;
use crate::security::AccessError;
use crate::server::admission::{Access, Action, Need};

/// The access to each method, by its path.
pub(super) const METHODS: [(&str, Access); 58] = [
    ("/log.v1.Log/Produce", Access::Needs(Need::Append)),
    ("/log.v1.Log/ProduceBatch", Access::Needs(Need::Append)),
    ("/log.v1.Log/ProduceStream", Access::Needs(Need::Append)),
    ("/log.v1.Log/Consume", Access::Needs(Need::Read)),
    ("/log.v1.Log/ConsumeStream", Access::Needs(Need::Read)),
    ("/log.v1.Log/ConsumeBatch", Access::Needs(Need::Read)),
    ("/log.v1.Log/GetLog", Access::Needs(Need::SeeOffsets)),
    ("/log.v1.Log/GetServers", Access::Known),
    ("/log.v1.Logs/Produce", Access::Needs(Need::Append)),
    ("/log.v1.Logs/ProduceBatch", Access::Needs(Need::Append)),
    ("/log.v1.Logs/ProduceStream", Access::Needs(Need::Append)),
    ("/log.v1.Logs/Consume", Access::Needs(Need::Read)),
    ("/log.v1.Logs/ConsumeStream", Access::Needs(Need::Read)),
    ("/log.v1.Logs/ConsumeBatch", Access::Needs(Need::Read)),
    ("/log.v1.Logs/GetLog", Access::Needs(Need::SeeOffsets)),
    // These name their logs in their messages, so they check permissions themselves.
    ("/log.v1.Logs/ReadFrames", Access::PerLog),
    ("/log.v1.Logs/GetCatalog", Access::PerLog),
    ("/log.v1.Logs/GetOutcomes", Access::PerLog),
    ("/log.v1.Logs/CreateLog", Access::PerLog),
    ("/log.v1.Logs/ConfigureLog", Access::PerLog),
    ("/log.v1.Logs/DeleteLog", Access::PerLog),
    ("/log.v1.Logs/TruncateLog", Access::PerLog),
    ("/log.v1.Logs/ListLogs", Access::PerLog),
    ("/log.v1.Logs/SetCursors", Access::PerLog),
    ("/log.v1.Logs/DeleteCursor", Access::PerLog),
    ("/log.v1.Logs/ListCursors", Access::PerLog),
    ("/log.v1.Logs/CreateTopic", Access::PerLog),
    ("/log.v1.Logs/ConfigureTopic", Access::PerLog),
    ("/log.v1.Logs/DeleteTopic", Access::PerLog),
    ("/log.v1.Logs/GetTopic", Access::PerLog),
    ("/log.v1.Logs/ListTopics", Access::PerLog),
    ("/log.v1.Logs/BeginRestore", Access::PerLog),
    ("/log.v1.Logs/AppendToRestore", Access::PerLog),
    ("/log.v1.Logs/PublishRestore", Access::PerLog),
    ("/log.v1.Logs/CheckRestore", Access::PerLog),
    ("/log.v1.Logs/ReplaceTopics", Access::PerLog),
    ("/log.v1.Logs/CancelRestore", Access::PerLog),
    ("/log.v1.Logs/ListGroups", Access::PerLog),
    ("/log.v1.Logs/GetGroup", Access::PerLog),
    ("/log.v1.Logs/ResetGroup", Access::PerLog),
    ("/log.v1.Logs/DeleteGroup", Access::PerLog),
    ("/log.v1.Logs/ResetGroupOffsets", Access::PerLog),
    ("/log.v1.Logs/DeleteGroupOffsets", Access::PerLog),
    ("/log.v1.Logs/ListTransactions", Access::PerLog),
    ("/log.v1.Logs/AbortTransaction", Access::PerLog),
    ("/log.v1.Logs/FlushBucket", Access::PerLog),
    ("/log.v1.Logs/TakeOverBucket", Access::PerLog),
    ("/log.v1.Logs/PreviewTakeOver", Access::PerLog),
    ("/log.v1.Logs/ConfirmBucket", Access::PerLog),
    ("/log.v1.Logs/GetBucket", Access::Needs(Need::InFile(Action::Metrics))),
    ("/log.v1.Logs/GetRollback", Access::Known),
    ("/log.v1.Logs/GetHealth", Access::Known),
    ("/log.v1.Cluster/GetCluster", Access::Known),
    ("/log.v1.Cluster/ChangeCluster", Access::Needs(Need::InFile(Action::Admin))),
    ("/grpc.health.v1.Health/Check", Access::Open),
    ("/grpc.health.v1.Health/Watch", Access::Open),
    ("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", Access::Known),
    ("/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", Access::Known),
];

/// Looks a method up. `None` if it doesn't exist.
pub(super) fn access(path: &str) -> Option<Access> {
    let row = METHODS.iter().find(|(method, _)| *method == path);
    row.map(|(_, access)| *access)
}

/// The trailers of a stream whose caller has lost the permission to read it.
pub(super) fn trailers(refusal: &AccessError) -> Option<HeaderMap<HeaderValue>> {
    let mut trailers = HeaderMap::new();
    of_denial(refusal).add_header(&mut trailers).ok()?;
    Some(trailers)
}
