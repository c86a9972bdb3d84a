//! Generates the messages and the gRPC service from `proto/`, in Rust alone: no protoc is needed.
//!
//! The public module `wire::v1` is frozen, because a new field breaks a program that builds or destructures its struct,
//! and a new method breaks one that implements its service. All additions go only to the private `wire::extended`.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=proto");
    #[cfg(feature = "program")]
    {
        grpc::generate()?;
        grpc::generate_for_peers()?;
    }
    Ok(())
}

#[cfg(feature = "program")]
mod grpc {
    use std::collections::BTreeSet;
    use std::error::Error;
    use std::path::PathBuf;

    use protox::prost_reflect::prost_types::FileDescriptorProto;

    /// The messages and enums of `wire::v1`, each with the number of its last field or value. This list never changes.
    const V1_TYPES: &str = "
        AbortTransactionRequest=1 AbortTransactionResponse=0 AssignedTopic=2 BeginRestoreResponse=2 BucketRequest=0
        BucketStatus=9 CatalogPart=8 ChangeClusterRequest=4 ChangeClusterResponse=0 CheckRestoreResponse=9 Checksums=3
        ClusterMember=15 ConfigureLogRequest=4 ConfigureTopicRequest=5 ConsumeBatchRequest=6 ConsumeBatchResponse=2
        ConsumeRequest=1 ConsumeResponse=2 CreateLogRequest=2 CreateTopicRequest=3 Cursor=6 CursorUpdate=8 DamagedFile=4
        DeleteCursorRequest=4 DeleteCursorResponse=0 DeleteGroupOffsetsRequest=3 DeleteGroupRequest=2
        DeleteGroupResponse=0 DeleteLogRequest=2 DeleteLogResponse=0 DeleteTopicRequest=2 DeleteTopicResponse=0
        Durability=2 Filter=3 GetCatalogRequest=1 GetClusterRequest=0 GetClusterResponse=4 GetGroupRequest=1
        GetHealthRequest=0 GetHealthResponse=3 GetLogRequest=1 GetLogResponse=13 GetOutcomesRequest=2
        GetOutcomesResponse=1 GetRollbackRequest=0 GetRollbackResponse=3 GetServersRequest=0 GetServersResponse=2
        GetTopicRequest=1 Group=3 GroupMember=5 GroupPartition=9 GroupSummary=5 Header=2 ListCursorsRequest=3
        ListCursorsResponse=1 ListGroupsRequest=2 ListGroupsResponse=2 ListLogsRequest=3 ListLogsResponse=2
        ListTopicsRequest=2 ListTopicsResponse=2 ListTransactionsRequest=3 ListTransactionsResponse=2 LogSettings=4
        LogSummary=8 Missing=4 PartitionReset=4 ProduceBatchRequest=2 ProduceBatchResponse=3 ProduceRequest=2
        ProduceResponse=1 Producer=4 ReadFramesRequest=6 ReadFramesResponse=8 Record=15 Refusal=2
        ResetGroupOffsetsRequest=10 ResetGroupRequest=7 ResetGroupResponse=2 RestoreChunk=8 RestoreDisk=3
        RestoreRequest=2 RestoreResponse=0 RestoredLog=5 Server=3 ServerHealth=7 SetCursorsRequest=1
        SetCursorsResponse=1 TakeOverPreview=1 Topic=5 TopicLag=3 TransactionLog=2 TransactionSummary=9
        TransactionalId=5 TransactionalIds=2 TruncateLogRequest=3 TruncateLogResponse=1 UnfinishedRestore=2";

    /// The methods of `wire::v1`. This list never changes either.
    const V1_METHODS: &str = "
        Log.Produce Log.Consume Log.ConsumeStream Log.ProduceStream Log.GetServers Log.ProduceBatch Log.ConsumeBatch
        Log.GetLog Logs.Produce Logs.ProduceBatch Logs.ProduceStream Logs.Consume Logs.ConsumeStream Logs.ConsumeBatch
        Logs.GetLog Logs.ReadFrames Logs.CreateLog Logs.ConfigureLog Logs.DeleteLog Logs.ListLogs Logs.SetCursors
        Logs.DeleteCursor Logs.ListCursors Cluster.GetCluster Cluster.ChangeCluster";

    /// Generates `wire::v1`, `wire::extended`, and the descriptors that reflection gives to clients.
    pub(super) fn generate() -> Result<(), Box<dyn Error>> {
        let out = PathBuf::from(std::env::var_os("OUT_DIR").ok_or("cargo sets OUT_DIR")?);
        let whole = protox::compile(["log/v1/log.proto"], ["proto"])?;
        std::fs::write(out.join("descriptors.bin"), prost::Message::encode_to_vec(&whole))?;

        let mut frozen = whole.clone();
        let file = frozen.file.last_mut().ok_or("log.proto has no descriptor")?;
        remove_added_methods(file);
        let changed = remove_added_fields(file);

        // `wire::extended` shares the unchanged types, and `wire::v1` leaves out the new ones.
        let codec = "crate::wire::codec::BoundedCodec";
        let mut v1 = tonic_prost_build::configure().bytes(".").codec_path(codec);
        let mut extended = v1.clone().out_dir(out.join("extended"));
        let messages = file.message_type.iter().map(|message| message.name());
        for name in messages.chain(file.enum_type.iter().map(|kind| kind.name())) {
            let path = format!(".log.v1.{name}");
            if last_v1_number(name).is_none() {
                v1 = v1.extern_path(path, format!("crate::wire::extended::{name}"));
            } else if !changed.contains(&path) {
                extended = extended.extern_path(path, format!("crate::wire::v1::{name}"));
            }
        }

        std::fs::create_dir_all(out.join("extended"))?;
        extended.compile_fds(whole)?;
        Ok(v1.compile_fds(frozen)?)
    }

    fn last_v1_number(name: &str) -> Option<i32> {
        let mut types = V1_TYPES.split_whitespace();
        types.find_map(|entry| entry.strip_prefix(name)?.strip_prefix('=')?.parse().ok())
    }

    /// Returns the paths of the types that have lost a field or a value, or that contain such a type.
    fn remove_added_fields(file: &mut FileDescriptorProto) -> BTreeSet<String> {
        let mut changed = BTreeSet::new();
        for kind in &mut file.enum_type {
            let last = last_v1_number(kind.name());
            if kind.value.extract_if(.., |value| value.number > last).count() > 0 {
                changed.insert(format!(".log.v1.{}", kind.name()));
            }
        }
        for message in &mut file.message_type {
            let last = last_v1_number(message.name());
            if message.field.extract_if(.., |field| field.number > last).count() > 0 {
                changed.insert(format!(".log.v1.{}", message.name()));
            }
            // Each `optional` field has a oneof of its own, which has to go with it.
            let oneofs = message.field.iter().filter_map(|field| field.oneof_index);
            message.oneof_decl.truncate(oneofs.max().map_or(0, |last| last as usize + 1));
        }

        let mut n_changed = 0;
        while n_changed < changed.len() {
            n_changed = changed.len();
            for message in &file.message_type {
                if message.field.iter().any(|field| changed.contains(field.type_name())) {
                    changed.insert(format!(".log.v1.{}", message.name()));
                }
            }
        }
        changed
    }

    fn remove_added_methods(file: &mut FileDescriptorProto) {
        let comments = &mut file.source_code_info.get_or_insert_default().location;
        for (service, service_index) in file.service.iter_mut().zip(0..) {
            let mut kept = Vec::new();
            for (method, index) in std::mem::take(&mut service.method).into_iter().zip(0..) {
                let name = format!("{}.{}", service.name(), method.name());
                if V1_METHODS.split_whitespace().any(|released| released == name) {
                    service.method.push(method);
                    kept.push(index);
                }
            }

            // A comment names its method by position: field 6 of a file is its services, and field 2 their methods.
            comments.retain_mut(|comment| match &mut comment.path[..] {
                [6, service, 2, method, ..] if *service == service_index => {
                    kept.binary_search(method).map(|position| *method = position as i32).is_ok()
                }
                _ => true,
            });
        }
        file.service.retain(|service| !service.method.is_empty());
    }

    /// Generates `wire::peers`. The nodes of a cluster trust each other, so no message is checked before it is decoded.
    pub(super) fn generate_for_peers() -> Result<(), Box<dyn Error>> {
        let mut descriptors = protox::compile(["cluster/v1/peers.proto"], ["proto"])?;
        descriptors.file.retain(|file| file.package() == "proglog.cluster.v1");
        let build = tonic_prost_build::configure().bytes(".");
        Ok(build.extern_path(".log.v1", "crate::wire::extended").compile_fds(descriptors)?)
    }
}
