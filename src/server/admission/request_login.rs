//! Basic authentication (RFC 7617), and the waits of a login, for HTTP and gRPC.
//!
//! Admitting a request never waits, but hashing a password does, and so does fetching a token's key. So both come
//! first, and the result of a password's check is attached to the request for [`Admission::admit`].

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use hyper::{HeaderMap, Request};

use super::{Admission, authorization};
use crate::security::{Guard, Login, LoginError, bearer_token};

/// A check of a password that has to be hashed, or a fetch of keys, which has no result.
pub(in crate::server) struct PendingLogin(BoxFuture<'static, Option<Login>>);

impl PendingLogin {
    /// Waits for the check, and returns the request with its result.
    pub(in crate::server) async fn complete<B>(self, mut request: Request<B>) -> Request<B> {
        if let Some(login) = self.0.await {
            request.extensions_mut().insert(login);
        }
        request
    }
}

/// Begins the login of a request. Returns `None` if the request can be admitted or rejected at once.
pub(in crate::server) fn begin_login<B>(
    admission: &Admission,
    request: &mut Request<B>,
) -> Option<PendingLogin> {
    let guard = admission.active_guard()?;
    if let Some(pending) = check_password(guard, request) {
        return Some(pending);
    }
    let token = match request.extensions().get::<Login>() {
        Some(Login::Token(token)) => token.as_str(),
        Some(Login::User { .. }) => return None,
        None => bearer_token(authorization(request.headers())?)?,
    };
    Some(PendingLogin(guard.fetch_key_for(token)?.map(|_| None).boxed()))
}

/// Checks the request's password, if it has one. Returns `None` unless the password has to be hashed.
fn check_password<B>(guard: &Arc<Guard>, request: &mut Request<B>) -> Option<PendingLogin> {
    let Some((name, password)) = name_and_password(basic_credentials(request.headers())?) else {
        let reason = "the header for Basic authentication isn't NAME:PASSWORD in UTF-8 and base64";
        request.extensions_mut().insert(Login::failed(LoginError::Malformed(reason)));
        return None;
    };
    if let Some(login) = guard.passwords().check_at_once(&name, &password) {
        request.extensions_mut().insert(login);
        return None;
    }
    let guard = Arc::clone(guard);
    Some(PendingLogin(async move { Some(guard.passwords().check(&name, &password).await) }.boxed()))
}

/// The rest of the header `Authorization`, if its scheme is `Basic`.
fn basic_credentials(headers: &HeaderMap) -> Option<&[u8]> {
    let (scheme, encoded) = authorization(headers)?.split_at_checked("Basic ".len())?;
    scheme.eq_ignore_ascii_case(b"Basic ").then(|| encoded.trim_ascii())
}

fn name_and_password(encoded: &[u8]) -> Option<(String, String)> {
    let pair = String::from_utf8(STANDARD.decode(encoded).ok()?).ok()?;
    let (name, password) = pair.split_once(':')?;
    Some((name.to_owned(), password.to_owned()))
}

#[cfg(test)]
mod tests {
    use hyper::header::AUTHORIZATION;

    use super::*;

    #[test]
    fn the_name_ends_at_the_first_colon_and_both_parts_are_utf_8() {
        let parsed = |scheme: &str, pair: &[u8]| {
            let value = format!("{scheme} {}", STANDARD.encode(pair)).parse().expect("a header");
            basic_credentials(&HeaderMap::from_iter([(AUTHORIZATION, value)]))
                .and_then(name_and_password)
        };
        let expected = Some(("zoë".to_owned(), " a:ß ".to_owned()));
        assert_eq!(parsed("bASIC ", "zoë: a:ß ".as_bytes()), expected);
        assert_eq!(parsed("Bearer", b"a:b"), None);
        assert_eq!(parsed("Basic", b"no colon"), None);
        assert_eq!(parsed("Basic", b"m\xfcller:x"), None);
    }
}
