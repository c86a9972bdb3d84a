//! Kafka's APIs for ACLs, which change nothing: the server's ACL is a file.
//!
//! A server without an ACL responds as a broker without an authorizer does, which tools expect and don't report. On a
//! server with an ACL that would be untrue, so there the APIs aren't listed, and fail with `UNSUPPORTED_VERSION`.

use crate::server::kafka::call::Call;
use crate::wire::kafka::api_key::ApiKey;
use crate::wire::kafka::error_code::{Failure, SECURITY_DISABLED, UNSUPPORTED_VERSION};
use crate::wire::kafka::writer::Writer;

pub(super) const APIS: [ApiKey; 3] = [ApiKey::DescribeAcls, ApiKey::CreateAcls, ApiKey::DeleteAcls];

pub(super) fn describe(call: &Call<'_>, out: &mut Writer) {
    reject(call, out.throttle(0)).count(0);
}

pub(super) fn create(call: &Call<'_>, n_rules: usize, out: &mut Writer) {
    out.throttle(0).array(0..n_rules, |out, _| reject(call, out));
}

pub(super) fn delete(call: &Call<'_>, n_filters: usize, out: &mut Writer) {
    out.throttle(0).array(0..n_filters, |out, _| reject(call, out).count(0));
}

/// Writes an error code and its message.
fn reject<'a>(call: &Call<'_>, out: &'a mut Writer) -> &'a mut Writer {
    if !call.broker.admission.has_acl() {
        // The message is Kafka's own. It isn't logged, because some tools ask again and again.
        let message = "No Authorizer is configured on the broker";
        return out.error(SECURITY_DISABLED).string(message);
    }
    let reason = "proglog doesn't offer Kafka's APIs for ACLs: its rules are in --acl-policy-file";
    let result: Result<(), Failure> = Err(UNSUPPORTED_VERSION.because(reason));
    out.outcome("ACL", &result).message(&result)
}
