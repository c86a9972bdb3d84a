//! ApiVersions: which APIs a client is offered.

use super::{acls, users};
use crate::server::admission::Admission;
use crate::wire::kafka::api_key::ApiKey;
use crate::wire::kafka::error_code::{NONE, UNSUPPORTED_VERSION};
use crate::wire::kafka::request::Software;
use crate::wire::kafka::writer::Writer;

/// The key of an API that is always rejected.
const SHARE_GROUP_HEARTBEAT: i16 = 76;

/// Responds to an ApiVersions request of this `version`. The response lists the API versions that nodes with the
/// cluster protocol `protocol` serve.
pub(in crate::server::kafka) fn versions(
    version: i16,
    software: &Software,
    protocol: u32,
    admission: &Admission,
    out: &mut Writer,
) {
    out.error(if version == out.version { NONE } else { UNSUPPORTED_VERSION });
    let needs_stored_access = |api: &ApiKey| {
        users::APIS.contains(api) || (admission.has_acl() && acls::APIS.contains(api))
    };
    let apis =
        ApiKey::ALL.iter().filter(|api| admission.has_stored_access() || !needs_stored_access(api));
    let mut offered =
        Vec::from_iter(apis.filter_map(|api| Some((api.number(), api.versions_in(protocol)?))));
    // librdkafka's share consumer waits silently for a broker that lists this API, but fails when its request is
    // rejected. None of its other requests tells what it is.
    if software.is_librdkafka() {
        offered.push((SHARE_GROUP_HEARTBEAT, 1..=1));
    }
    out.array(offered, |out, (key, versions)| {
        out.i16(key).i16(*versions.start()).i16(*versions.end())
    });
    out.throttle(1);
}
