//! Reflection, which describes the services to clients that lack the `.proto` file.

use tonic::codec::CompressionEncoding::Gzip;
use tonic::service::Routes;
use tonic_reflection::server::Builder;

use super::messages::MAX_UNRESERVED_BYTES;
use crate::wire::v1::FILE_DESCRIPTOR_SET;

/// Adds both versions of the service: grpcurl and buf use v1, Python's client v1alpha.
pub(super) fn add_to(routes: Routes) -> Routes {
    let configured = || {
        Builder::configure()
            .register_encoded_file_descriptor_set(FILE_DESCRIPTOR_SET)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
            // Without these, clients show the details of an error as base64.
            .register_encoded_file_descriptor_set(tonic_types::pb::FILE_DESCRIPTOR_SET)
    };
    match (configured().build_v1(), configured().build_v1alpha()) {
        (Ok(v1), Ok(v1alpha)) => routes
            .add_service(v1.max_decoding_message_size(MAX_UNRESERVED_BYTES).accept_compressed(Gzip))
            .add_service(
                v1alpha.max_decoding_message_size(MAX_UNRESERVED_BYTES).accept_compressed(Gzip),
            ),
        (Err(error), _) | (_, Err(error)) => {
            // Never happens: the build includes valid descriptors, and a test checks that.
            tracing::error!(%error, "reflection is not available");
            routes
        }
    }
}
