//! The requests that list, add and delete ACL rules.

use std::ops::RangeInclusive;

use super::super::acls::{ANY, AclBinding, pattern};
use super::super::api_key::ApiKey;
use super::super::reader::{Decoded, Reader};
use super::super::writer::Writer;
use super::Query;
use crate::log::access::AclRule;

/// Asks for all rules.
pub(crate) struct DescribeAcls;

#[derive(Debug)]
pub(crate) struct DescribedAcls {
    pub(crate) error: i16,
    pub(crate) message: String,
    pub(crate) rules: Vec<AclBinding>,
}

impl Query for DescribeAcls {
    type Response = DescribedAcls;

    const API: ApiKey = ApiKey::DescribeAcls;
    /// Version 0 has no prefixes.
    const VERSIONS: RangeInclusive<i16> = 1..=3;

    fn encode(&self, out: &mut Writer) {
        out.i8(ANY).nullable_string(None).i8(ANY);
        out.nullable_string(None).nullable_string(None).i8(ANY).i8(ANY);
    }

    fn decode(r: &mut Reader) -> Decoded<DescribedAcls> {
        let _throttle_ms = r.i32()?;
        let error = r.i16()?;
        let message = r.string()?;
        Ok(DescribedAcls { error, message, rules: r.array(rules_of_pattern)?.concat() })
    }
}

fn rules_of_pattern(r: &mut Reader) -> Decoded<Vec<AclBinding>> {
    let resource = r.i8()?;
    let name = r.string()?;
    let pattern = pattern(r)?;
    r.array(|r| {
        Ok(AclBinding {
            resource,
            name: name.clone(),
            pattern,
            principal: r.string()?,
            host: r.string()?,
            operation: r.i8()?,
            permission: r.i8()?,
        })
    })
}

pub(crate) struct CreateAcls<'a> {
    pub(crate) rules: &'a [AclRule],
}

impl Query for CreateAcls<'_> {
    /// The error code and the message for each rule.
    type Response = Vec<(i16, String)>;

    const API: ApiKey = ApiKey::CreateAcls;
    const VERSIONS: RangeInclusive<i16> = 1..=3;

    fn encode(&self, out: &mut Writer) {
        out.array(self.rules, |out, rule| out.acl_pattern(rule).acl_entry(rule));
    }

    fn decode(r: &mut Reader) -> Decoded<Vec<(i16, String)>> {
        let _throttle_ms = r.i32()?;
        r.array(|r| Ok((r.i16()?, r.string()?)))
    }
}

/// Deletes exactly these rules. A filter that has all fields of a rule selects no other, even if one of them is `*`.
pub(crate) struct DeleteAcls<'a> {
    pub(crate) rules: &'a [AclRule],
}

impl Query for DeleteAcls<'_> {
    /// The error code and the message for each rule.
    type Response = Vec<(i16, String)>;

    const API: ApiKey = ApiKey::DeleteAcls;
    const VERSIONS: RangeInclusive<i16> = 1..=3;

    fn encode(&self, out: &mut Writer) {
        out.array(self.rules, |out, rule| out.acl_pattern(rule).acl_entry(rule));
    }

    fn decode(r: &mut Reader) -> Decoded<Vec<(i16, String)>> {
        let _throttle_ms = r.i32()?;
        r.array(|r| {
            let of_filter = (r.i16()?, r.string()?);
            let of_matches = r.array(|r| {
                let outcome = (r.i16()?, r.string()?);
                AclBinding::decode(r).map(|_| outcome)
            })?;
            Ok(of_matches.into_iter().find(|(code, _)| *code != 0).unwrap_or(of_filter))
        })
    }
}
