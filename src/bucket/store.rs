//! The four requests that a bucket has to serve. No multipart upload is used, so none can be left behind.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;

/// The result of a request. The error is a clause that says why it has failed. Such a request may still take effect.
pub(super) type Response<'a, T> = BoxFuture<'a, Result<T, String>>;

/// The content of an object, or a part of it.
#[derive(Clone, Debug)]
pub(crate) struct Object {
    pub(super) bytes: Bytes,
    /// The ETag, which changes whenever the object does.
    pub(super) version: String,
}

/// When an object may be written.
#[derive(Clone, Debug)]
pub(crate) enum Condition {
    Always,
    /// `If-None-Match: *`
    IfAbsent,
    /// `If-Match`
    IfVersion(String),
}

/// The objects below a prefix, by their names.
pub(crate) trait BucketStore: Send + Sync {
    /// Returns `None` if there is no such object, or if it ends before the range begins.
    fn get(&self, name: String, range: Option<Range<u64>>) -> Response<'_, Option<Object>>;

    /// Returns whether the condition held. A retry whose first attempt has succeeded finds that it doesn't.
    fn put(&self, name: String, bytes: Bytes, condition: Condition) -> Response<'_, bool>;

    /// The names and sizes of all objects.
    fn list(&self) -> Response<'_, Vec<(String, u64)>>;

    /// Deletes up to 1,000 objects. One that is missing is no failure.
    fn delete(&self, names: Vec<String>) -> Response<'_, ()>;

    /// The time that the store may demand between two writes of one object.
    fn write_interval(&self) -> Duration {
        Duration::ZERO
    }
}
