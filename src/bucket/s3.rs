//! Sends a bucket's requests to an S3 server, with the crate `object_store`.
//!
//! Invariant: no key appears in an error. S3 repeats the key's id and the session token in some responses, so an error
//! has only the code of a response, and never its body.

use std::error::Error as StdError;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{io, iter};

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use http_body_util::{BodyExt, StreamBody};
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Setting, Checksum};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody,
    HttpResponse, HttpResponseBody, HttpService, ReqwestConnector,
};
use object_store::path::Path;
use object_store::{
    BackoffConfig, ClientOptions, Error, GetOptions, GetResult, ObjectStore, PutMode, PutPayload,
    RetryConfig, UpdateVersion,
};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

use super::store::{BucketStore, Condition, Object, Response};
use super::url::BucketUrl;

/// The most memory that is reserved for a download before its bytes have arrived.
const MAX_RESERVED_BYTES: u64 = 128 << 20;

/// The crate retries lost connections and statuses such as 409, 429 and 503. The time includes that of a slow upload.
/// Retries have to end before the request's signature expires, after 15 minutes.
const RETRY_TIME: Duration = Duration::from_secs(14 * 60);
const MAX_RETRIES: usize = 5;

/// A bucket on an S3 server.
pub(super) struct S3 {
    client: AmazonS3,
    prefix: Path,
    /// The values that are removed from errors.
    secrets: Vec<String>,
    /// Set if requests are repeated beyond the crate's own short retries.
    retry_policy: Option<RetryPolicy>,
}

impl S3 {
    /// Configures a client by the `AWS_*` variables among `environment`. It sends no request.
    pub(super) fn new(
        url: &BucketUrl,
        environment: impl Iterator<Item = (String, String)>,
        may_use_instance_role: bool,
    ) -> Result<S3, String> {
        let settings = environment
            .filter(|(name, value)| name.starts_with("AWS_") && !value.trim().is_empty());
        let settings = Vec::from_iter(settings.filter_map(|(name, value)| {
            Some((name.to_ascii_lowercase().parse().ok()?, value.trim().to_owned()))
        }));
        let value = |wanted: Setting| {
            settings.iter().find(|(key, _)| *key == wanted).map(|(_, value)| &**value)
        };

        if !may_use_instance_role && !has_credentials(|key| value(key).is_some()) {
            return Err("there are no credentials for the bucket: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or \
                        use --bucket-instance-role"
                .to_owned());
        }

        let is_plain = is_plain_http(value(Setting::S3Endpoint).or(value(Setting::Endpoint)))?;
        // The crate's timeout would end a slow transfer. A system may have no certificates if it needs none.
        let options = ClientOptions::new().with_timeout_disabled().with_allow_http(is_plain);
        let options =
            options.with_no_system_certificates(is_plain && value(Setting::AccessKeyId).is_some());
        let backoff = BackoffConfig::default();
        let retries = RetryConfig { backoff, max_retries: MAX_RETRIES, retry_timeout: RETRY_TIME };
        let builder = AmazonS3Builder::new().with_client_options(options).with_retry(retries);
        // A bucket with Object Lock demands a checksum. This one is computed for the signature anyway.
        let builder =
            builder.with_http_connector(Connector).with_checksum_algorithm(Checksum::SHA256);
        let builder =
            settings.iter().fold(builder, |builder, (key, value)| builder.with_config(*key, value));

        let secrets = [Setting::AccessKeyId, Setting::SecretAccessKey, Setting::Token].map(value);
        let secrets = Vec::from_iter(secrets.into_iter().flatten().map(str::to_owned));
        // The crate panics at a key or a region that can't be sent in a header.
        let region = value(Setting::Region).or(value(Setting::DefaultRegion));
        let is_visible = |text: &str| text.bytes().all(|byte| byte.is_ascii_graphic());
        if !secrets.iter().map(String::as_str).chain(region).all(is_visible) {
            return Err(
                "the bucket's keys and region may only have visible ASCII characters".to_owned()
            );
        }

        let client = builder.with_bucket_name(&url.name).build();
        let client = client.map_err(|error| {
            let cause = describe(&error, &secrets);
            if cause.contains("CA certificates") {
                return format!(
                    "{cause}: install the system's, or name a file of them in SSL_CERT_FILE"
                );
            }
            format!("the AWS_* variables can't be used: {cause}")
        })?;
        Ok(S3 { client, prefix: Path::from(&*url.prefix), secrets, retry_policy: None })
    }

    /// The same client, which waits out an outage of the store.
    pub(super) fn with_retries(self) -> S3 {
        S3 { retry_policy: Some(RetryPolicy::default()), ..self }
    }

    fn path(&self, name: &str) -> Path {
        Path::from(format!("{}/{name}", self.prefix))
    }

    /// Sends a request, and describes its failure. A patient client repeats it while that failure may pass.
    async fn send<T, F: Future<Output = Result<T, Error>>>(
        &self,
        request: impl Fn() -> F,
    ) -> Result<T, String> {
        let begun = Instant::now();
        loop {
            let error = match request().await {
                Ok(response) => {
                    self.retry_policy.iter().for_each(RetryPolicy::note_success);
                    return Ok(response);
                }
                Err(error) => error,
            };
            let cause = describe(&error, &self.secrets);
            let pause = self.retry_policy.as_ref().and_then(|it| it.pause_after(&error, begun));
            let Some(pause) = pause else { return Err(cause) };
            tracing::warn!(
                "a request to the bucket has failed, and is retried in {} s: {cause}",
                pause.as_secs()
            );
            sleep(pause).await;
        }
    }

    async fn find(&self, path: &Path, range: Option<Range<u64>>) -> Result<Option<Object>, Error> {
        match self.download(path, range).await {
            Err(error) if is_missing(&error) => Ok(None),
            downloaded => downloaded.map(Some),
        }
    }

    /// Returns whether the condition of `mode` held.
    async fn upload(&self, path: &Path, bytes: Bytes, mode: PutMode) -> Result<bool, Error> {
        let is_conditional = mode != PutMode::Overwrite;
        match self.client.put_opts(path, bytes.into(), mode.into()).await {
            Err(Error::AlreadyExists { .. } | Error::Precondition { .. }) if is_conditional => {
                Ok(false)
            }
            written => written.map(|_| true),
        }
    }

    async fn list_all(&self) -> Result<Vec<(String, u64)>, Error> {
        // The crate requests one page after the other.
        let mut objects = self.client.list(Some(&self.prefix));
        let mut listed = Vec::new();
        while let Some(object) = objects.try_next().await? {
            let name =
                object.location.as_ref().strip_prefix(self.prefix.as_ref()).unwrap_or_default();
            listed.push((name.trim_start_matches('/').to_owned(), object.size));
        }
        Ok(listed)
    }

    async fn delete_all(&self, names: &[String]) -> Result<(), Error> {
        let paths = Vec::from_iter(names.iter().map(|name| Ok(self.path(name))));
        let mut deleted = self.client.delete_stream(stream::iter(paths).boxed());
        while let Some(result) = deleted.next().await {
            if !result.as_ref().is_err_and(is_missing) {
                result?;
            }
        }
        Ok(())
    }

    /// Downloads an object or a range of it. A download that breaks off continues for as long as it makes progress.
    async fn download(&self, path: &Path, range: Option<Range<u64>>) -> Result<Object, Error> {
        let request = |range: Option<Range<u64>>| {
            let options = GetOptions { range: range.map(Into::into), ..GetOptions::default() };
            self.client.get_opts(path, options)
        };
        let mut response = request(range).await?;
        let e_tag = response.meta.e_tag.clone();
        let Range { start, end } = response.range.clone();
        let mut bytes = Vec::with_capacity((end - start).min(MAX_RESERVED_BYTES) as usize);
        loop {
            let n_before = bytes.len();
            let Err(error) = append_body(response, &mut bytes).await else {
                return Ok(Object { bytes: bytes.into(), version: e_tag.unwrap_or_default() });
            };
            if bytes.len() == n_before {
                return Err(error);
            }
            response = request(Some(start + bytes.len() as u64..end)).await?;
            if response.meta.e_tag != e_tag {
                return Err(error);
            }
        }
    }
}

async fn append_body(response: GetResult, bytes: &mut Vec<u8>) -> Result<(), Error> {
    let mut parts = response.into_stream();
    while let Some(part) = parts.try_next().await? {
        bytes.extend_from_slice(&part);
    }
    Ok(())
}

/// Whether the crate finds credentials without asking the instance metadata service.
fn has_credentials(is_set: impl Fn(Setting) -> bool) -> bool {
    is_set(Setting::AccessKeyId)
        || is_set(Setting::SecretAccessKey)
        || is_set(Setting::WebIdentityTokenFile) && is_set(Setting::RoleArn)
        || is_set(Setting::ContainerCredentialsRelativeUri)
        || is_set(Setting::ContainerCredentialsFullUri)
            && is_set(Setting::ContainerAuthorizationTokenFile)
}

/// Checks an endpoint, at which the crate would otherwise panic, and returns whether it has no TLS.
fn is_plain_http(endpoint: Option<&str>) -> Result<bool, String> {
    let Some(endpoint) = endpoint else { return Ok(false) };
    let uri = endpoint.parse::<hyper::Uri>().ok();
    let uri = uri.filter(|uri| uri.host().is_some() && !endpoint.contains(['@', '?']));
    let has_valid_port = |uri: &hyper::Uri| {
        uri.port().is_some() || uri.authority().map(|it| it.as_str()) == uri.host()
    };
    match uri.filter(has_valid_port).as_ref().and_then(hyper::Uri::scheme_str) {
        Some("http") => Ok(true),
        Some("https") => Ok(false),
        _ => Err("AWS_ENDPOINT_URL has the form https://HOST or http://HOST:PORT, without keys"
            .to_owned()),
    }
}

/// The code in the body of an S3 error, such as `AccessDenied`.
fn code_in(text: &str) -> Option<&str> {
    let (code, _) = text.split_once("<Code>")?.1.split_once("</Code>")?;
    (code.len() < 64 && code.bytes().all(|byte| byte.is_ascii_alphanumeric())).then_some(code)
}

/// Whether the server says that an object, or the requested range of it, isn't there. The status alone doesn't tell,
/// since a missing bucket has 404 too, and so has a proxy without a route.
fn is_missing(error: &Error) -> bool {
    matches!(code_in(&error.to_string()), Some("NoSuchKey" | "InvalidRange"))
}

/// Describes the cause of an error as a clause.
fn describe(error: &Error, secrets: &[String]) -> String {
    let causes = iter::successors(Some(error as &dyn StdError), |error| (*error).source());
    let cause = causes.last();
    let is_of_connection = cause.is_some_and(<dyn StdError>::is::<io::Error>);
    let cause = cause.map(ToString::to_string).unwrap_or_default();

    let hide =
        |text: &str| secrets.iter().fold(text.to_owned(), |text, secret| text.replace(secret, "…"));
    let is_passing = |code| matches!(code, "Throttling" | "ServiceUnavailable" | "InternalFailure");
    match (code_in(&cause), cause.split_once("status code: ")) {
        // S3's errors have the root element `Error`. This one is from STS, which was asked for the keys of a role.
        (Some(code), _) if cause.contains("<ErrorResponse") && !is_passing(code) => format!(
            "Amazon's STS gives no keys for the role, and responds with {}: check AWS_ROLE_ARN, that role's trust \
             policy, and the token in AWS_WEB_IDENTITY_TOKEN_FILE",
            hide(code)
        ),
        (Some("NoSuchBucket"), _) => {
            "the server has no bucket of this name: check the URL, or create the bucket".to_owned()
        }
        // Without s3:ListBucket, this is also the response for an object that doesn't exist.
        (Some("AccessDenied"), _) => {
            "the server denies access: check the keys and the bucket's policy, which has to allow s3:ListBucket, too"
                .to_owned()
        }
        (Some("InvalidAccessKeyId" | "SignatureDoesNotMatch"), _) => {
            "the server rejects the keys: check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
                .to_owned()
        }
        (Some(code), _) => format!("the server responds with {}", hide(code)),
        (None, Some((_, status))) => {
            format!("the server responds with {}", status.split(':').next().unwrap_or_default())
        }
        (None, None) if is_of_connection => {
            format!("{}: check AWS_ENDPOINT_URL and the network", hide(&cause))
        }
        (None, None) => {
            hide(cause.split(|it: char| it == '<' || it.is_control()).next().unwrap_or_default())
        }
    }
}

impl BucketStore for S3 {
    fn get(&self, name: String, range: Option<Range<u64>>) -> Response<'_, Option<Object>> {
        let path = self.path(&name);
        Box::pin(async move { self.send(|| self.find(&path, range.clone())).await })
    }

    fn put(&self, name: String, bytes: Bytes, condition: Condition) -> Response<'_, bool> {
        let mode = match condition {
            Condition::Always => PutMode::Overwrite,
            Condition::IfAbsent => PutMode::Create,
            Condition::IfVersion(e_tag) => {
                // A server may take an empty `If-Match` for none. Without an ETag, the crate fails instead.
                let e_tag = Some(e_tag).filter(|e_tag| !e_tag.is_empty());
                PutMode::Update(UpdateVersion { e_tag, version: None })
            }
        };
        let path = self.path(&name);
        Box::pin(async move { self.send(|| self.upload(&path, bytes.clone(), mode.clone())).await })
    }

    fn list(&self) -> Response<'_, Vec<(String, u64)>> {
        Box::pin(async move { self.send(|| self.list_all()).await })
    }

    fn delete(&self, names: Vec<String>) -> Response<'_, ()> {
        Box::pin(async move { self.send(|| self.delete_all(&names)).await })
    }

    /// Cloudflare's R2 rejects a second write of a key within a second.
    fn write_interval(&self) -> Duration {
        Duration::from_millis(1100)
    }
}

// Lets a command wait out an outage of the store. A server needs none of this, because its next cycle tries again.

/// For how long one request is repeated. S3 may respond with 503 for minutes while it scales.
const MAX_OUTAGE: Duration = Duration::from_secs(10 * 60);

const MIN_PAUSE: Duration = Duration::from_secs(1);
const MAX_PAUSE: Duration = Duration::from_secs(30);

/// The codes of S3's errors that Amazon's clients retry although their status may be 400.
const TRANSIENT_CODES: [&str; 8] = [
    "RequestTimeout",
    "RequestTimeoutException",
    "PriorRequestNotComplete",
    "SlowDown",
    "Throttling",
    "ThrottlingException",
    "RequestThrottled",
    "RequestLimitExceeded",
];

/// Decides whether a failed request is sent again.
#[derive(Debug, Default)]
pub(super) struct RetryPolicy {
    has_succeeded: AtomicBool,
}

impl RetryPolicy {
    pub(super) fn note_success(&self) {
        self.has_succeeded.store(true, Ordering::Relaxed);
    }

    /// The pause before the next attempt of a request that was first sent at `begun`. `None` if it has failed for good.
    pub(super) fn pause_after(&self, error: &Error, begun: Instant) -> Option<Duration> {
        let waited = begun.elapsed();
        (waited < MAX_OUTAGE && self.may_pass(error))
            .then(|| (waited / 2).clamp(MIN_PAUSE, MAX_PAUSE))
    }

    fn may_pass(&self, error: &Error) -> bool {
        let text = error.to_string();
        match text.split_once("status code: ") {
            Some((_, response)) => is_transient(response),
            // If the store has never responded, its address is more likely wrong.
            None => {
                matches!(error, Error::Generic { .. }) && self.has_succeeded.load(Ordering::Relaxed)
            }
        }
    }
}

/// Whether a response, given as its status followed by its body, reports a failure that may pass.
fn is_transient(response: &str) -> bool {
    match response.get(..3).and_then(|status| status.parse::<u16>().ok()) {
        // The server lacks a feature or a version of HTTP.
        Some(501 | 505) => false,
        // Proxies have statuses of their own: 499 for a request that was cut off, and Cloudflare's from 520 on.
        Some(408 | 429 | 499..=599) => true,
        _ => TRANSIENT_CODES.iter().any(|code| response.contains(&format!("<Code>{code}</Code>"))),
    }
}

/// How long a server may be silent.
const MAX_SILENCE: Duration = Duration::from_secs(30);

/// The end of an upload leaves the sockets' buffers unobserved. It gets the time that buffers of this size need at this
/// number of bytes a second.
const MAX_BUFFERED_BYTES: u64 = 8 << 20;
const MIN_DRAIN_RATE: u64 = 16 << 10;

/// An upload is handed over in parts of this size, so that the HTTP library takes it only as fast as the socket does.
const PART_BYTES: usize = 256 << 10;

/// The HTTP client below the crate `object_store`. It ends a transfer only if that makes no progress, and has the crate
/// repeat every request whose connection is lost.
///
/// All our requests are safe to repeat. A conditional write may then fail because its first attempt has succeeded,
/// which `client.rs` finds out by reading the object.
#[derive(Debug)]
pub(super) struct Connector;

#[derive(Debug)]
struct Transport(HttpClient);

/// The body of a request. The HTTP library drops it once the socket has taken all of it, and that closes the channel.
struct Outgoing {
    bytes: Bytes,
    _unsent: oneshot::Sender<()>,
}

impl AsRef<[u8]> for Outgoing {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(Transport(ReqwestConnector::default().connect(options)?)))
    }
}

#[tonic::async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let is_download = request.method() == hyper::Method::GET && request.uri().query().is_none();
        let response = self.send(request).await?.map(with_timeout);
        if is_download && response.status().is_success() {
            return Ok(response);
        }
        // The crate continues a download that breaks off, but no other response. So those are read here.
        let (head, body) = response.into_parts();
        Ok(HttpResponse::from_parts(head, body.bytes().await?.into()))
    }
}

impl Transport {
    /// Sends a request, and waits for the head of its response.
    async fn send(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (head, mut body) = request.into_parts();
        let n_bytes = body.content_length() as u64;
        let mut sent = None;
        if n_bytes > PART_BYTES as u64 {
            let (sender, receiver) = oneshot::channel();
            let bytes = body.collect().await?.to_bytes();
            body = in_parts(&Bytes::from_owner(Outgoing { bytes, _unsent: sender }));
            sent = Some(receiver);
        }
        let limit =
            MAX_SILENCE + Duration::from_secs(n_bytes.min(MAX_BUFFERED_BYTES) / MIN_DRAIN_RATE);
        let silence = async {
            // Until then, Linux ends an upload that is stuck for 30 s, since the HTTP library sets TCP_USER_TIMEOUT.
            if let Some(sent) = sent {
                let _ = sent.await;
            }
            sleep(limit).await;
        };
        tokio::select! {
            biased;
            response = self.0.execute(HttpRequest::from_parts(head, body)) => response.map_err(as_repeatable),
            () = silence => Err(no_response(limit)),
        }
    }
}

fn in_parts(bytes: &Bytes) -> HttpRequestBody {
    PutPayload::from_iter(bytes.chunks(PART_BYTES).map(|part| bytes.slice_ref(part))).into()
}

/// A body that fails if its next bytes don't arrive in time.
fn with_timeout(body: HttpResponseBody) -> HttpResponseBody {
    let frames = stream::try_unfold(body, |mut body| async move {
        match timeout(MAX_SILENCE, body.frame()).await {
            Ok(Some(Ok(frame))) => Ok(Some((frame, body))),
            Ok(Some(Err(error))) => Err(as_repeatable(error)),
            Ok(None) => Ok(None),
            Err(_) => Err(no_response(MAX_SILENCE)),
        }
    });
    HttpResponseBody::new(StreamBody::new(frames))
}

/// Gives a lost connection the kind of error after which the crate repeats any request.
fn as_repeatable(error: HttpError) -> HttpError {
    match error.kind() {
        HttpErrorKind::Interrupted | HttpErrorKind::Decode | HttpErrorKind::Unknown => {
            HttpError::new(HttpErrorKind::Request, error)
        }
        _ => error,
    }
}

/// The crate repeats no request after this kind of error, so a server that hangs is reported soon.
fn no_response(limit: Duration) -> HttpError {
    let cause = format!("there was no response within {} s", limit.as_secs());
    HttpError::new_boxed(HttpErrorKind::Unknown, cause.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_denial_by_sts_is_not_blamed_on_the_buckets_policy() {
        let response = "Server returned non-2xx status code: 403 Forbidden: \
            <ErrorResponse xmlns=\"https://sts.amazonaws.com/doc/2011-06-15/\">\
            <Error><Type>Sender</Type><Code>AccessDenied</Code></Error></ErrorResponse>";
        let reason = describe(&Error::Generic { store: "S3", source: response.into() }, &[]);
        assert!(reason.contains("trust policy") && !reason.contains("bucket"), "{reason}");
    }

    #[test]
    fn an_outage_is_waited_out_and_a_mistake_is_not() {
        let is_retried = |status: u16, code: &str| {
            let body = format!("<Error><Code>{code}</Code></Error>");
            let text = format!("Server returned non-2xx status code: {status} X: {body}");
            let error = Error::Generic { store: "S3", source: text.into() };
            RetryPolicy::default().pause_after(&error, Instant::now()).is_some()
        };
        for status in [408, 429, 499, 500, 503, 509, 520, 521, 522, 523, 524, 530] {
            assert!(is_retried(status, "Any"), "{status}");
        }
        assert!(is_retried(400, "RequestTimeout") && is_retried(400, "Throttling"));
        for (status, code) in [
            (400, "ExpiredToken"),
            (403, "RequestTimeTooSkewed"),
            (404, "NoSuchBucket"),
            (501, "NotImplemented"),
        ] {
            assert!(!is_retried(status, code), "{code}");
        }
    }
}
