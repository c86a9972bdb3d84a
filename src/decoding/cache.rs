//! Keeps the compiled schemas that were used last, in bounded memory.
//!
//! A text is parsed and counted once, however many of these schemas reference it. Definitions are known by their
//! addresses, so the owner has to replace the cache whenever it drops one.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;

use lru::LruCache;

use super::definition::Definition;
use super::error::{DecodeError, Result};
use super::schema::{Parsed, Schema};

const MAX_MEMORY_BYTES: usize = 96 << 20;

/// About what an entry takes, and what a schema adds for each text and each name that it links.
const ENTRY_BYTES: usize = 1 << 10;
const LINK_BYTES: usize = 64;

/// The texts of a schema with their names, each after those that it uses.
pub(crate) type Texts<'a> = Vec<(&'a str, &'a Definition)>;

#[derive(Debug)]
pub(super) struct Cache {
    schemas: LruCache<usize, Compiled>,
    texts: HashMap<usize, SharedText>,
    /// The schemas that couldn't be compiled.
    failed: Vec<usize>,
    memory_bytes: usize,
    max_bytes: usize,
}

#[derive(Debug)]
struct Compiled {
    schema: Result<Arc<Schema>>,
    texts: Vec<usize>,
    memory_bytes: usize,
}

#[derive(Debug)]
struct SharedText {
    parsed: Result<Parsed>,
    n_users: usize,
    memory_bytes: usize,
}

impl Default for Cache {
    fn default() -> Cache {
        Cache {
            schemas: LruCache::unbounded(),
            texts: HashMap::new(),
            failed: Vec::new(),
            memory_bytes: 0,
            max_bytes: MAX_MEMORY_BYTES,
        }
    }
}

impl Cache {
    /// Returns the schema of `root`. If it has to be compiled, `gather` supplies its texts.
    pub(super) fn get<'a>(
        &mut self,
        root: &Definition,
        gather: impl FnOnce() -> Result<Texts<'a>>,
    ) -> Result<Arc<Schema>> {
        if let Some(compiled) = self.schemas.get(&address(root)) {
            return compiled.schema.clone();
        }
        let mut texts = Vec::new();
        let schema = gather().and_then(|gathered| self.compile(gathered, &mut texts));
        let own_bytes = match &schema {
            Ok(schema) => LINK_BYTES * schema.n_links(),
            Err(error) => {
                self.failed.push(address(root));
                error.to_string().len()
            }
        };
        let memory_bytes = ENTRY_BYTES + LINK_BYTES * texts.len() + own_bytes;
        self.memory_bytes += memory_bytes;
        while self.memory_bytes > self.max_bytes
            && let Some((key, oldest)) = self.schemas.pop_lru()
        {
            self.failed.retain(|failed| *failed != key);
            self.release(oldest);
        }
        self.schemas.put(address(root), Compiled { schema: schema.clone(), texts, memory_bytes });
        schema
    }

    pub(super) fn forget_failures(&mut self) {
        for key in std::mem::take(&mut self.failed) {
            if let Some(compiled) = self.schemas.pop(&key) {
                self.release(compiled);
            }
        }
    }

    /// Lists the texts that it takes a share of in `used`, also if it fails.
    fn compile(&mut self, texts: Texts<'_>, used: &mut Vec<usize>) -> Result<Arc<Schema>> {
        let mut all = Vec::new();
        let mut all_bytes = 0;
        for (name, definition) in texts {
            let shared = self.texts.entry(address(definition)).or_insert_with(|| {
                let parsed = Parsed::new(name, definition);
                let text_bytes = definition.schema.len();
                let memory_bytes = ENTRY_BYTES
                    + parsed.as_ref().map_or(text_bytes, |it| it.memory_bytes(text_bytes));
                self.memory_bytes += memory_bytes;
                SharedText { parsed, n_users: 0, memory_bytes }
            });
            shared.n_users += 1;
            used.push(address(definition));
            all_bytes += shared.memory_bytes;
            if all_bytes > self.max_bytes {
                let cause = format!("it would take over {} MiB of memory", self.max_bytes >> 20);
                return Err(DecodeError::OverLimit(cause));
            }
            all.push((name, shared.parsed.clone()?));
        }
        Schema::link(&all).map(Arc::new)
    }

    fn release(&mut self, compiled: Compiled) {
        self.memory_bytes -= compiled.memory_bytes;
        for key in compiled.texts {
            if let Entry::Occupied(mut shared) = self.texts.entry(key) {
                shared.get_mut().n_users -= 1;
                if shared.get().n_users == 0 {
                    self.memory_bytes -= shared.remove().memory_bytes;
                }
            }
        }
    }
}

/// Fails if the records of an Avro schema couldn't be decoded. Each text comes after those that it uses.
pub(crate) fn check_avro_compiles<'a>(texts: impl Iterator<Item = &'a str>) -> Result<()> {
    let definitions = Vec::from_iter(texts.map(Definition::from));
    let texts = Vec::from_iter(definitions.iter().map(|definition| ("", definition)));
    Cache::default().compile(texts, &mut Vec::new()).map(drop)
}

fn address(definition: &Definition) -> usize {
    std::ptr::from_ref(definition).addr()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn proto(body: &str) -> Definition {
        let text = format!("syntax = 'proto3'; {body}");
        serde_json::from_value(json!({"schemaType": "PROTOBUF", "schema": text})).unwrap()
    }

    #[test]
    fn schemas_share_an_import_and_the_least_recently_used_is_evicted() {
        let common = proto(&format!("message Common {{}} {}", " ".repeat(100_000)));
        let events =
            Vec::from_iter((0..500).map(|_| proto("import 'c'; message E { Common c = 1; }")));
        // There is room for one copy of the import.
        let mut cache = Cache { max_bytes: 1 << 20, ..Cache::default() };
        let mut get = |event| cache.get(event, || Ok(vec![("c", &common), ("e", event)])).unwrap();
        let first = Vec::from_iter(events[..50].iter().map(&mut get));
        for (event, schema) in events.iter().zip(&first) {
            assert!(Arc::ptr_eq(schema, &get(event)));
        }
        for event in &events {
            get(event);
            assert!(Arc::ptr_eq(&first[0], &get(&events[0])));
        }
        assert!(!Arc::ptr_eq(&first[1], &get(&events[1])));
        assert_eq!(cache.texts.len(), cache.schemas.len() + 1);
    }
}
