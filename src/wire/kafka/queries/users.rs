//! The requests that list and change the users with SCRAM credentials.

use std::ops::RangeInclusive;

use super::super::api_key::ApiKey;
use super::super::reader::{Decoded, Reader};
use super::super::users::CredentialChange;
use super::super::writer::Writer;
use super::Query;

pub(crate) struct DescribeUsers;

impl Query for DescribeUsers {
    /// The error code, and the names of all users.
    type Response = (i16, Vec<String>);

    const API: ApiKey = ApiKey::DescribeUserScramCredentials;
    const VERSIONS: RangeInclusive<i16> = 0..=0;

    fn encode(&self, out: &mut Writer) {
        // An empty list means all users, as null does. But Kafka 4.3 never responds to null if it denies the request.
        out.count(0);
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

/// Sets or deletes one credential. Kafka rejects a request that names a user twice.
pub(crate) struct AlterUser<'a> {
    pub(crate) change: &'a CredentialChange,
}

impl Query for AlterUser<'_> {
    /// The error code and the message for each user.
    type Response = Vec<(i16, String)>;

    const API: ApiKey = ApiKey::AlterUserScramCredentials;
    const VERSIONS: RangeInclusive<i16> = 0..=0;

    fn encode(&self, out: &mut Writer) {
        let CredentialChange { user, mechanism, new } = self.change;
        let deletion = new.is_none().then_some(user);
        out.array(Vec::from_iter(deletion), |out, user| out.string(user).i8(*mechanism));
        out.array(new.iter(), |out, new| {
            out.string(user).i8(*mechanism).i32(new.iterations).bytes(&new.salt).bytes(&new.hashed)
        });
    }

    fn decode(r: &mut Reader) -> Decoded<Vec<(i16, String)>> {
        let _throttle_ms = r.i32()?;
        r.array(|r| {
            let _user = r.string()?;
            Ok((r.i16()?, r.string()?))
        })
    }
}
