//! Fetches the key set of an identity provider. `security::ProviderKeys` decides when.
//!
//! Invariant: keys come only over TLS or from this machine, since whoever can change them can log in as anybody.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt;
use hyper::header::{ACCEPT, USER_AGENT};
use hyper::{StatusCode, Uri};

use super::address::is_loopback;
use super::http::{HttpServer, load_cas, read_body};
use crate::security::{MAX_FILE_BYTES, ProviderKeys};

const FORM: &str = "use a file's path, or a URL such as https://login.example.com/keys";

/// Returns the URL if the value of a flag for keys is one, and not the path of a file.
pub(crate) fn as_url(key: &Path) -> Option<&str> {
    let text = key.to_str()?;
    let (scheme, _) = text.split_once("://")?;
    scheme.bytes().all(|byte| byte.is_ascii_alphabetic()).then_some(text)
}

/// Checks the URL of a key set, and sends no request. Without `ca`, a URL with `https` uses the system's CAs, and
/// `ca_setting` is how a user names others. No error quotes the URL, which may have a password.
pub(crate) fn keys_at(
    url: &str,
    ca: Option<PathBuf>,
    ca_setting: &str,
) -> Result<ProviderKeys, String> {
    let uri: Uri = url.parse().map_err(|_| FORM)?;
    let authority = uri.authority().ok_or(FORM)?.clone();
    if authority.as_str().contains('@') {
        return Err("the URL of a key set can't have a login".to_owned());
    }
    let has_bad_port = authority.port().is_none() && authority.as_str() != authority.host();
    if authority.host().is_empty() || has_bad_port {
        return Err(FORM.to_owned());
    }
    let tls = match uri.scheme_str() {
        Some("https") => Some(load_cas(ca, ca_setting)?),
        Some("http") if is_loopback(authority.host()) => None,
        Some("http") => {
            return Err("keys are fetched only with https, or from a loopback address".to_owned());
        }
        _ => return Err(FORM.to_owned()),
    };

    let server = Arc::new(HttpServer::new(authority, tls.clone()));
    let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    let target = format!("{}{query}", uri.path());
    let fetch = move || fetch(Arc::clone(&server), target.clone()).boxed();
    Ok(ProviderKeys::new(url.to_owned(), Box::new(fetch)).with_tls(tls))
}

async fn fetch(server: Arc<HttpServer>, target: String) -> Result<Bytes, String> {
    if let Some(tls) = server.tls.clone() {
        // The reload logs its own errors, and then keeps the previous CAs.
        let _ = tokio::task::spawn_blocking(move || tls.reload_if_changed()).await;
    }
    // The firewalls of some providers reject a request without a user agent.
    let request = server
        .request(&target)
        .header(ACCEPT, "application/jwk-set+json, application/json")
        .header(USER_AGENT, concat!("proglog/", env!("CARGO_PKG_VERSION")));
    let response = server.send(request).await.map_err(|error| error.cause)?;
    match response.status() {
        StatusCode::OK => {}
        status if status.is_redirection() => {
            return Err(format!("it responds with {status}, and redirects aren't followed"));
        }
        status => return Err(format!("it responds with {status}")),
    }
    read_body(response.into_body(), MAX_FILE_BYTES as usize).await.map_err(|error| error.cause)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_http_is_only_for_this_machine() {
        for url in ["http://localhost/keys", "http://127.0.0.2:81/keys?a=b", "http://[::1]:81"] {
            assert!(keys_at(as_url(Path::new(url)).expect(url), None, "").is_ok(), "{url}");
        }
        for (url, said) in [
            ("http://login.example/keys", "only with https"),
            ("http://localhost.example/keys", "only with https"),
            ("https://ann:secret@login.example/keys", "can't have a login"),
            ("http://localhost:99999/keys", "a URL such as"),
            ("https:///keys", "a URL such as"),
            ("file:///etc/keys.json", "a file's path"),
        ] {
            let error = keys_at(as_url(Path::new(url)).expect(url), None, "").expect_err(url);
            assert!(error.contains(said) && !error.contains("secret"), "{url}: {error}");
        }
        assert_eq!(as_url(Path::new("./http://keys")), None);
    }
}
