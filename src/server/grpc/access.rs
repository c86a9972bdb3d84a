//! The one table of methods, and who may call them. A method that isn't in it can't be called; a test checks that all
//! of ours are.

use hyper::HeaderMap;
use hyper::header::HeaderValue;

use super::status::of_denial;
use crate::security::AccessError;
use crate::server::admission::{Action, Need, RequiredAccess};

/// The access to each method, by its path.
pub(super) const METHODS: [(&str, RequiredAccess); 58] = [
    ("/log.v1.Log/Produce", RequiredAccess::Needs(Need::Append)),
    ("/log.v1.Log/ProduceBatch", RequiredAccess::Needs(Need::Append)),
    ("/log.v1.Log/ProduceStream", RequiredAccess::Needs(Need::Append)),
    ("/log.v1.Log/Consume", RequiredAccess::Needs(Need::Read)),
    ("/log.v1.Log/ConsumeStream", RequiredAccess::Needs(Need::Read)),
    ("/log.v1.Log/ConsumeBatch", RequiredAccess::Needs(Need::Read)),
    ("/log.v1.Log/GetLog", RequiredAccess::Needs(Need::SeeOffsets)),
    ("/log.v1.Log/GetServers", RequiredAccess::Known),
    ("/log.v1.Logs/Produce", RequiredAccess::Needs(Need::Append)),
    ("/log.v1.Logs/ProduceBatch", RequiredAccess::Needs(Need::Append)),
    ("/log.v1.Logs/ProduceStream", RequiredAccess::Needs(Need::Append)),
    ("/log.v1.Logs/Consume", RequiredAccess::Needs(Need::Read)),
    ("/log.v1.Logs/ConsumeStream", RequiredAccess::Needs(Need::Read)),
    ("/log.v1.Logs/ConsumeBatch", RequiredAccess::Needs(Need::Read)),
    ("/log.v1.Logs/GetLog", RequiredAccess::Needs(Need::SeeOffsets)),
    // These name their logs in their messages, so they check permissions themselves.
    ("/log.v1.Logs/ReadFrames", RequiredAccess::PerLog),
    ("/log.v1.Logs/GetCatalog", RequiredAccess::PerLog),
    ("/log.v1.Logs/GetOutcomes", RequiredAccess::PerLog),
    ("/log.v1.Logs/CreateLog", RequiredAccess::PerLog),
    ("/log.v1.Logs/ConfigureLog", RequiredAccess::PerLog),
    ("/log.v1.Logs/DeleteLog", RequiredAccess::PerLog),
    ("/log.v1.Logs/TruncateLog", RequiredAccess::PerLog),
    ("/log.v1.Logs/ListLogs", RequiredAccess::PerLog),
    ("/log.v1.Logs/SetCursors", RequiredAccess::PerLog),
    ("/log.v1.Logs/DeleteCursor", RequiredAccess::PerLog),
    ("/log.v1.Logs/ListCursors", RequiredAccess::PerLog),
    ("/log.v1.Logs/CreateTopic", RequiredAccess::PerLog),
    ("/log.v1.Logs/ConfigureTopic", RequiredAccess::PerLog),
    ("/log.v1.Logs/DeleteTopic", RequiredAccess::PerLog),
    ("/log.v1.Logs/GetTopic", RequiredAccess::PerLog),
    ("/log.v1.Logs/ListTopics", RequiredAccess::PerLog),
    ("/log.v1.Logs/BeginRestore", RequiredAccess::PerLog),
    ("/log.v1.Logs/AppendToRestore", RequiredAccess::PerLog),
    ("/log.v1.Logs/PublishRestore", RequiredAccess::PerLog),
    ("/log.v1.Logs/CheckRestore", RequiredAccess::PerLog),
    ("/log.v1.Logs/ReplaceTopics", RequiredAccess::PerLog),
    ("/log.v1.Logs/CancelRestore", RequiredAccess::PerLog),
    ("/log.v1.Logs/ListGroups", RequiredAccess::PerLog),
    ("/log.v1.Logs/GetGroup", RequiredAccess::PerLog),
    ("/log.v1.Logs/ResetGroup", RequiredAccess::PerLog),
    ("/log.v1.Logs/DeleteGroup", RequiredAccess::PerLog),
    ("/log.v1.Logs/ResetGroupOffsets", RequiredAccess::PerLog),
    ("/log.v1.Logs/DeleteGroupOffsets", RequiredAccess::PerLog),
    ("/log.v1.Logs/ListTransactions", RequiredAccess::PerLog),
    ("/log.v1.Logs/AbortTransaction", RequiredAccess::PerLog),
    ("/log.v1.Logs/FlushBucket", RequiredAccess::PerLog),
    ("/log.v1.Logs/TakeOverBucket", RequiredAccess::PerLog),
    ("/log.v1.Logs/PreviewTakeOver", RequiredAccess::PerLog),
    ("/log.v1.Logs/ConfirmBucket", RequiredAccess::PerLog),
    ("/log.v1.Logs/GetBucket", RequiredAccess::Needs(Need::InFile(Action::Metrics))),
    ("/log.v1.Logs/GetRollback", RequiredAccess::Known),
    ("/log.v1.Logs/GetHealth", RequiredAccess::Known),
    ("/log.v1.Cluster/GetCluster", RequiredAccess::Known),
    ("/log.v1.Cluster/ChangeCluster", RequiredAccess::Needs(Need::InFile(Action::Admin))),
    ("/grpc.health.v1.Health/Check", RequiredAccess::Open),
    ("/grpc.health.v1.Health/Watch", RequiredAccess::Open),
    ("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", RequiredAccess::Known),
    ("/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", RequiredAccess::Known),
];

/// Looks a method up. `None` if it doesn't exist.
pub(super) fn access(path: &str) -> Option<RequiredAccess> {
    let row = METHODS.iter().find(|(method, _)| *method == path);
    row.map(|(_, access)| *access)
}

/// The trailers of a stream whose caller has lost the permission to read it.
pub(super) fn trailers(rejection: &AccessError) -> Option<HeaderMap<HeaderValue>> {
    let mut trailers = HeaderMap::new();
    of_denial(rejection).add_header(&mut trailers).ok()?;
    Some(trailers)
}
