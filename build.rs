//! Generates the messages and the gRPC service from `proto/`, in Rust alone: no protoc is needed.

use std::error::Error;

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=proto");
    #[cfg(feature = "program")]
    generate()?;
    Ok(())
}

#[cfg(feature = "program")]
fn generate() -> Result<(), Box<dyn Error>> {
    let descriptors = protox::compile(["log/v1/log.proto"], ["proto"])?;
    let out = std::env::var_os("OUT_DIR").ok_or("cargo sets OUT_DIR")?;
    // What reflection tells clients.
    let descriptors_path = std::path::Path::new(&out).join("descriptors.bin");
    std::fs::write(descriptors_path, prost::Message::encode_to_vec(&descriptors))?;
    let codec = "crate::wire::codec::BoundedCodec";
    let configure = || tonic_prost_build::configure().bytes(".").codec_path(codec);
    let extended_dir = std::path::Path::new(&out).join("extended");
    std::fs::create_dir_all(&extended_dir)?;
    let mut public = descriptors.clone();
    let mut extended = descriptors;
    let mut build = configure().out_dir(extended_dir);
    let external = |name: &str| (format!(".log.v1.{name}"), format!("crate::wire::v1::{name}"));
    for file in public.file.iter_mut().filter(|file| file.package() == "log.v1") {
        let mut shared = Vec::from_iter(file.enum_type.iter().map(|kind| external(kind.name())));
        for message in &mut file.message_type {
            match ADDED_FIELDS.iter().find(|(name, _)| *name == message.name()) {
                Some((_, first)) => {
                    let fields = message.field.iter();
                    let n_released = fields.take_while(|field| field.name() != *first).count();
                    message.field.truncate(n_released);
                    // Each `optional` field has a oneof of its own, which has to go with it.
                    let oneofs = message.field.iter().filter_map(|field| field.oneof_index);
                    message.oneof_decl.truncate(oneofs.max().map_or(0, |last| last as usize + 1));
                }
                None if CONTAINERS.contains(&message.name()) => {}
                None => shared.push(external(message.name())),
            }
        }
        for service in &mut file.service {
            service.method.retain(|method| !ADDED_METHODS.contains(&method.name()));
        }
        build = shared.into_iter().fold(build, |build, (from, to)| build.extern_path(from, to));
    }
    for file in &mut extended.file {
        file.service.retain(|service| service.name() != "Cluster");
    }
    build.compile_fds(extended)?;
    configure().compile_fds(public)?;
    generate_for_peers()?;
    Ok(())
}

/// The first field that messages were released without. A new field breaks a program that builds or destructures the
/// struct, so `wire::v1` lacks these and the fields after them, and `wire::extended` has them.
#[cfg(feature = "program")]
const ADDED_FIELDS: &[(&str, &str)] = &[
    ("ReadFramesRequest", "accepts_transactions"),
    ("ReadFramesResponse", "highest_number"),
    ("LogSummary", "saved_bytes"),
    ("ListLogsResponse", "server_settings"),
    ("GetCatalogRequest", "with_transactional_ids"),
    ("CatalogPart", "transactional_ids"),
    ("LogSettings", "compact"),
    ("Cursor", "group"),
    ("GroupMember", "protocol"),
    ("ProduceBatchRequest", "producer"),
    ("ProduceBatchResponse", "duplicate"),
    ("GetLogResponse", "log_id"),
    ("ConsumeBatchRequest", "filter"),
    ("ConsumeBatchResponse", "next_offset"),
    ("Filter", "inverted_grep"),
    ("ServerHealth", "n_repaired_segments"),
    ("GetHealthResponse", "restores"),
];

/// The messages that contain one of those, so that `wire::extended` needs its own version of them, too.
#[cfg(feature = "program")]
const CONTAINERS: &[&str] = &[
    "SetCursorsResponse",
    "ListCursorsResponse",
    "CreateLogRequest",
    "ConfigureLogRequest",
    "Group",
    "Topic",
    "CreateTopicRequest",
    "ConfigureTopicRequest",
    "ListTopicsResponse",
];

/// The methods of services that were released without them. A new method breaks a program that implements the
/// service's trait, so only `wire::extended` has these.
#[cfg(feature = "program")]
const ADDED_METHODS: &[&str] = &[
    "GetCatalog",
    "GetOutcomes",
    "TruncateLog",
    "CreateTopic",
    "ConfigureTopic",
    "DeleteTopic",
    "GetTopic",
    "ListTopics",
    "BeginRestore",
    "AppendToRestore",
    "PublishRestore",
    "CheckRestore",
    "ReplaceTopics",
    "CancelRestore",
    "ListGroups",
    "GetGroup",
    "ResetGroup",
    "DeleteGroup",
    "ResetGroupOffsets",
    "DeleteGroupOffsets",
    "ListTransactions",
    "AbortTransaction",
    "GetRollback",
    "GetHealth",
    "GetBucket",
    "FlushBucket",
    "TakeOverBucket",
    "PreviewTakeOver",
    "ConfirmBucket",
];

/// What servers of a cluster say to each other. They trust each other, so no message is checked before it is decoded.
#[cfg(feature = "program")]
fn generate_for_peers() -> Result<(), Box<dyn Error>> {
    let mut descriptors = protox::compile(["cluster/v1/peers.proto"], ["proto"])?;
    descriptors.file.retain(|file| file.package() == "proglog.cluster.v1");
    let build =
        tonic_prost_build::configure().bytes(".").extern_path(".log.v1", "crate::wire::extended");
    build.compile_fds(descriptors)?;
    Ok(())
}
