//! The request that lists the users with SCRAM credentials.

use std::ops::RangeInclusive;

use super::super::api_key::ApiKey;
use super::super::reader::{Decoded, Reader};
use super::super::writer::Writer;
use super::Query;

pub(crate) struct DescribeUsers;

impl Query for DescribeUsers {
    /// The error code, and the names of all users.
    type Response = (i16, Vec<String>);

    const KEY: i16 = ApiKey::DescribeUserScramCredentials.number();
    const NAME: &'static str = ApiKey::DescribeUserScramCredentials.name();

    fn versions(&self) -> RangeInclusive<i16> {
        0..=0
    }

    fn encode(&self, out: &mut Writer) {
        out.null_array();
    }

    fn decode(r: &mut Reader) -> Decoded<Self::Response> {
        let _throttle_ms = r.i32()?;
        let error = r.i16()?;
        let _message = r.string()?;
        let names = r.array(|r| {
            let name = r.string()?;
            let _error_and_message = (r.i16()?, r.string()?);
            let _mechanisms = r.array(|r| Ok((r.i8()?, r.i32()?)))?;
            Ok(name)
        })?;
        Ok((error, names))
    }
}
