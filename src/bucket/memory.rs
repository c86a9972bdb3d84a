//! A bucket in memory whose requests fail, hang and take effect late, for the project's own tests.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep};

use super::client::Bucket;
use super::store::{BucketStore, Condition, Object, Response};
use crate::locks::Mutex;

/// What happens to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The request succeeds after this time.
    Delay(Duration),
    /// The request fails after this time, and has no effect.
    Fail(Duration),
    /// The request takes effect, but the caller gets an error.
    LoseResponse,
    /// The request fails at once, and takes effect after this time.
    Late(Duration),
    /// The request takes effect whatever its condition is.
    IgnoreCondition,
}

type Faults = Box<dyn FnMut(&str, &str) -> Option<Fault> + Send>;
type Effect = Box<dyn FnOnce(&mut Objects) + Send>;

/// A bucket in memory. Its clones are the same bucket.
#[derive(Clone, Default)]
pub struct MemoryBucket(Arc<Mutex<MemoryStoreState>>);

#[derive(Default)]
struct MemoryStoreState {
    objects: Objects,
    faults: Option<Faults>,
    late: Vec<(Instant, Effect)>,
}

#[derive(Default)]
struct Objects {
    by_name: BTreeMap<String, Object>,
    n_written: u64,
    downloaded_bytes: u64,
}

impl MemoryBucket {
    /// Lets `faults` decide about each later request. It gets the method and the object's name.
    pub fn set_faults(&self, faults: impl FnMut(&str, &str) -> Option<Fault> + Send + 'static) {
        self.0.lock().faults = Some(Box::new(faults));
    }

    /// The names of all objects.
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        self.0.lock().objects.by_name.keys().cloned().collect()
    }

    /// The bytes of all responses to GET so far.
    #[must_use]
    pub fn downloaded_bytes(&self) -> u64 {
        self.0.lock().objects.downloaded_bytes
    }

    /// Replaces or removes an object, as damage would.
    #[cfg(test)]
    pub(crate) fn edit(&self, name: &str, edit: impl FnOnce(Vec<u8>) -> Option<Vec<u8>>) {
        let by_name = &mut self.0.lock().objects.by_name;
        let bytes = by_name.remove(name).map(|object| object.bytes.to_vec()).unwrap_or_default();
        by_name.extend(edit(bytes).map(|it| {
            (name.to_owned(), Object { bytes: it.into(), version: "edited".to_owned() })
        }));
    }

    pub(crate) fn client(&self) -> Arc<Bucket> {
        Arc::new(Bucket::new("s3://memory/test".to_owned(), Box::new(self.clone())))
    }

    /// Runs a request. `effect` learns whether it has to ignore its condition.
    fn request<T: Send + 'static>(
        &self,
        (method, name): (&str, &str),
        effect: impl FnOnce(&mut Objects, bool) -> T + Send + 'static,
    ) -> Response<'_, T> {
        let fault = self.0.lock().faults.as_mut().and_then(|faults| faults(method, name));
        Box::pin(async move {
            if let Some(Fault::Delay(time) | Fault::Fail(time)) = fault {
                sleep(time).await;
            }
            let MemoryStoreState { objects, late, .. } = &mut *self.0.lock();
            late.extract_if(.., |(due, _)| *due <= Instant::now())
                .for_each(|(_, effect)| effect(objects));
            match fault {
                None | Some(Fault::Delay(_)) => return Ok(effect(objects, false)),
                Some(Fault::IgnoreCondition) => return Ok(effect(objects, true)),
                Some(Fault::Fail(_)) => {}
                Some(Fault::LoseResponse) => drop(effect(objects, false)),
                Some(Fault::Late(time)) => late.push((
                    Instant::now() + time,
                    Box::new(|objects| drop(effect(objects, false))),
                )),
            }
            Err("a test has made the request fail".to_owned())
        })
    }
}

impl BucketStore for MemoryBucket {
    fn get(&self, name: String, range: Option<Range<u64>>) -> Response<'_, Option<Object>> {
        self.request(("GET", &name.clone()), move |objects, _| {
            let mut object = objects.by_name.get(&name)?.clone();
            let within = |position: u64| (position as usize).min(object.bytes.len());
            let range =
                range.map_or(0..object.bytes.len(), |range| within(range.start)..within(range.end));
            object.bytes = object.bytes.slice(range);
            objects.downloaded_bytes += object.bytes.len() as u64;
            Some(object)
        })
    }

    fn put(&self, name: String, bytes: Bytes, condition: Condition) -> Response<'_, bool> {
        self.request(("PUT", &name.clone()), move |objects, ignores_condition| {
            let version = objects.by_name.get(&name).map(|object| &object.version);
            let holds = match &condition {
                Condition::Always => true,
                Condition::IfAbsent => version.is_none(),
                Condition::IfVersion(expected) => version == Some(expected),
            };
            if holds || ignores_condition {
                objects.n_written += 1;
                objects
                    .by_name
                    .insert(name, Object { bytes, version: objects.n_written.to_string() });
            }
            holds || ignores_condition
        })
    }

    fn list(&self) -> Response<'_, Vec<(String, u64)>> {
        self.request(("LIST", ""), |objects, _| {
            objects
                .by_name
                .iter()
                .map(|(name, object)| (name.clone(), object.bytes.len() as u64))
                .collect()
        })
    }

    fn delete(&self, names: Vec<String>) -> Response<'_, ()> {
        self.request(("DELETE", ""), move |objects, _| {
            names.iter().for_each(|name| drop(objects.by_name.remove(name)))
        })
    }
}
