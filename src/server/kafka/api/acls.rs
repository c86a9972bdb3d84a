//! Kafka's APIs for ACLs. They list and change the stored rules, and never those of the policy file.
//!
//! They need `--stored-access`. A server without any ACL responds as a broker without an authorizer does, which tools
//! expect and don't report. On a server that has only the file, that would be untrue, so there the APIs aren't listed,
//! and fail with `UNSUPPORTED_VERSION`.

use super::stored_access;
use crate::log::access::{AccessChange, AccessOutcome, AclFilter, AclRule};
use crate::server::admission::Need;
use crate::server::kafka::call::Call;
use crate::wire::kafka::acls::{AclBinding, AclBindingFilter};
use crate::wire::kafka::api_key::ApiKey;
use crate::wire::kafka::error_code::{self as code, Failure};
use crate::wire::kafka::writer::Writer;

pub(super) const APIS: [ApiKey; 3] = [ApiKey::DescribeAcls, ApiKey::CreateAcls, ApiKey::DeleteAcls];

pub(super) async fn describe(call: &Call<'_>, filter: &AclBindingFilter, out: &mut Writer) {
    let listed = list(call, filter).await;
    outcome(out.throttle(0), &listed);
    let rules = listed.unwrap_or_default();
    let patterns = Vec::from_iter(rules.chunk_by(AclRule::has_pattern_of));
    out.array(patterns, |out, rules| {
        out.acl_pattern(&rules[0]).array(rules, |out, rule| out.acl_entry(rule))
    });
}

async fn list(call: &Call<'_>, filter: &AclBindingFilter) -> Result<Vec<AclRule>, Failure> {
    admit(call, Need::ListAccess)?;
    let filter = parse_filter(filter)?;
    let access = stored_access::confirmed(call).await?;
    Ok(access.select(&filter).into_iter().cloned().collect())
}

pub(super) async fn create(call: &Call<'_>, rules: &[AclBinding], out: &mut Writer) {
    let parse = |rule: &AclBinding| rule.to_rule().map_err(|it| code::INVALID_REQUEST.because(it));
    let results = change(call, rules, parse, AccessChange::AddRules).await;
    out.throttle(0).array(&results, |out, result| outcome(out, result));
}

pub(super) async fn delete(call: &Call<'_>, filters: &[AclBindingFilter], out: &mut Writer) {
    let results = change(call, filters, parse_filter, AccessChange::DeleteRules).await;
    out.throttle(0).array(&results, |out, result| {
        outcome(out, result).array(result.as_deref().unwrap_or_default(), |out, rule| {
            out.error(code::NONE).nullable_string(None).acl_pattern(rule).acl_entry(rule)
        })
    });
}

/// Makes one change of the valid entries. Returns for each entry the rules that it has deleted, or its failure.
async fn change<E, T>(
    call: &Call<'_>,
    entries: &[E],
    parse: impl Fn(&E) -> Result<T, Failure>,
    to_change: impl FnOnce(Vec<T>) -> AccessChange,
) -> Vec<Result<Vec<AclRule>, Failure>> {
    if let Err(failure) = admit(call, Need::ChangeAccess) {
        return vec![Err(failure); entries.len()];
    }
    let mut valid = Vec::new();
    let checks = Vec::from_iter(entries.iter().map(|entry| parse(entry).map(|it| valid.push(it))));

    let mut outcomes = stored_access::change(call, to_change(valid)).await.map(Vec::into_iter);
    let result_of = |check: Result<(), Failure>| {
        check?;
        match outcomes.as_mut().map_err(|failure| failure.clone())?.next() {
            Some(AccessOutcome::Changed | AccessOutcome::Unchanged) => Ok(Vec::new()),
            Some(AccessOutcome::Deleted(rules)) => Ok(rules),
            Some(AccessOutcome::Rejected(reason)) => Err(code::POLICY_VIOLATION.because(reason)),
            Some(AccessOutcome::NotFound) | None => {
                Err(code::REQUEST_TIMED_OUT.because("the leader's response is malformed"))
            }
        }
    };
    checks.into_iter().map(result_of).collect()
}

fn parse_filter(filter: &AclBindingFilter) -> Result<AclFilter, Failure> {
    filter.to_filter().map_err(|reason| code::INVALID_REQUEST.because(reason))
}

/// Fails unless the server stores rules, and the caller has this need met.
fn admit(call: &Call<'_>, need: Need) -> Result<(), Failure> {
    let admission = &call.broker.admission;
    if admission.has_stored_access() {
        call.check_cluster(need)
    } else if admission.has_acl() {
        let reason = "Kafka's APIs for ACLs need --stored-access: this server's rules are in --acl-policy-file";
        Err(code::UNSUPPORTED_VERSION.because(reason))
    } else {
        Err(code::SECURITY_DISABLED.unlogged())
    }
}

/// Writes an error code and its message.
fn outcome<'a, T>(out: &'a mut Writer, result: &Result<T, Failure>) -> &'a mut Writer {
    out.outcome("ACL", result);
    if result.as_ref().is_err_and(|failure| failure.code == code::SECURITY_DISABLED) {
        // The message is Kafka's own. It isn't logged, because some tools ask again and again.
        return out.string("No Authorizer is configured on the broker");
    }
    out.message(result)
}
