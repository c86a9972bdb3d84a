//! Validates the documents of a JSON Schema, makes a node of each subschema, and resolves `$ref`.
//!
//! A document that names no draft may use the keywords of all. Patterns aren't compiled, since each client has its own
//! dialect.

use std::collections::HashMap;
use std::sync::Arc;

use percent_encoding::percent_decode_str;

use super::keywords::{ALL, Draft, KEYWORDS, Kinds, Shape, TYPES, draft_of};
use super::nodes::{ANYTHING, Keyword, NOTHING, Node, NodeId, Nodes};
use crate::registry::schemas::number::Number;
use crate::registry::schemas::value::{MAX_DEPTH, Object, Value};
use crate::registry::schemas::verdict::SchemaError;

type Result<T> = std::result::Result<T, SchemaError>;

/// Each relative URI is joined to the one around it.
const MAX_URI_BYTES: usize = 1024;

/// How many nodes may spell a tag together, as a `default` beside an `allOf` with a `$ref` to a `const` does.
const MAX_TAG_NODES: usize = 4;

/// A document, or a subschema with a URI of its own. The fragment of a `$ref` starts from there.
#[derive(Clone)]
struct SchemaResource {
    uri: Arc<str>,
    schema: Value,
    draft: Option<Draft>,
}

#[derive(Default)]
pub(super) struct Parser {
    nodes: Nodes,
    /// The node of each object, by its address. `resources` keeps the objects alive.
    by_address: HashMap<*const Object, NodeId>,
    resources: Vec<SchemaResource>,
    by_uri: HashMap<Arc<str>, usize>,
    /// The node of each anchor in a resource.
    anchors: HashMap<(usize, String), NodeId>,
    /// The nodes whose `$ref` has no target yet, with their resources.
    unresolved: Vec<(NodeId, usize)>,
    defaults: HashMap<NodeId, Value>,
}

impl Parser {
    /// Reads a document that may refer to all earlier ones. Of two with the same name, the later one counts.
    pub(super) fn read(&mut self, name: &str, document: &Value) -> Result<NodeId> {
        let draft = child(document, "$schema").and_then(Value::as_str).and_then(draft_of);
        let resource = self.add_resource(name.trim_end_matches('#'), document, draft)?;
        let root = self.node(document, resource, None, format!("{name:.100}#"))?;
        while let Some((id, resource)) = self.unresolved.pop() {
            self.resolve(id, resource)?;
        }
        Ok(root)
    }

    pub(super) fn finish(mut self) -> Result<Nodes> {
        let mut is_checked = vec![false; self.nodes.0.len()];
        for id in 0..is_checked.len() {
            self.check_cycles(id, &mut Vec::new(), &mut is_checked)?;
            let node = &self.nodes[id];
            let properties = node.names("properties").iter().zip(node.schemas("properties"));
            let tags = properties.filter(|(_, schema)| self.is_tag(**schema));
            self.nodes[id].tags = tags.map(|(name, _)| name.clone()).collect();
        }
        Ok(self.nodes)
    }

    /// Whether the schema of a property allows only one value, and has it as its default.
    fn is_tag(&self, id: NodeId) -> bool {
        let next = |id: &NodeId| {
            ["$ref", "allOf"].iter().find_map(|name| self.nodes[*id].schemas(name).first().copied())
        };
        let chain = || std::iter::successors(Some(id), next).take(MAX_TAG_NODES);
        let Some(default) = chain().find_map(|id| self.defaults.get(&id)) else { return false };
        let mut lists = chain().flat_map(|id| ["const", "enum"].map(|it| self.nodes[id].names(it)));
        lists.any(|values| values == std::slice::from_ref(default))
    }

    fn invalid(&self, id: NodeId, cause: String) -> SchemaError {
        SchemaError::new(cause).within(format_args!("`{}`", self.nodes.place(id)))
    }

    fn add_resource(&mut self, uri: &str, schema: &Value, draft: Option<Draft>) -> Result<usize> {
        if uri.len() > MAX_URI_BYTES {
            let cause = format!("the URI `{uri:.100}` is longer than {MAX_URI_BYTES} bytes");
            return Err(SchemaError::new(cause));
        }
        let uri = Arc::<str>::from(uri);
        self.by_uri.insert(Arc::clone(&uri), self.resources.len());
        self.resources.push(SchemaResource { uri, schema: schema.clone(), draft });
        Ok(self.resources.len() - 1)
    }

    fn node(
        &mut self,
        schema: &Value,
        outer: usize,
        parent: Option<NodeId>,
        pointer: String,
    ) -> Result<NodeId> {
        match schema {
            Value::Bool(is_true) => return Ok(if *is_true { ANYTHING } else { NOTHING }),
            Value::Object(object) if self.by_address.contains_key(&Arc::as_ptr(object)) => {
                return Ok(self.by_address[&Arc::as_ptr(object)]);
            }
            _ => {}
        }
        let id = self.nodes.0.len();
        self.nodes.0.push(Node::new(ALL, parent, pointer));
        let Value::Object(object) = schema else {
            return Err(self.invalid(id, "a schema has to be an object or a boolean".to_owned()));
        };
        self.by_address.insert(Arc::as_ptr(object), id);
        let resource = self.identify(id, schema, outer)?;
        if let Some(default) = object.get("default") {
            self.defaults.insert(id, default.clone());
        }

        // Definitions constrain nothing by themselves, but they have to be valid, and may have URIs.
        for name in ["definitions", "$defs"] {
            if let Some(value) = object.get(name) {
                self.keyword(id, resource, name, Shape::SchemasByName, value)?;
            }
        }
        let draft = self.resources[resource].draft;
        for (name, shape, kinds, drafts) in &KEYWORDS {
            let is_known = draft.is_none_or(|draft| drafts.contains(&draft));
            if let Some((written, value)) = find(object, name, is_known, draft) {
                let (data, schemas) = self.keyword(id, resource, written, *shape, value)?;
                self.add_keyword(id, resource, Keyword { name, kinds: *kinds, data, schemas });
            }
        }
        self.nodes[id].keywords.shrink_to_fit();
        Ok(id)
    }

    /// Notes the URI and the anchors of a node. Returns the resource that it belongs to.
    fn identify(&mut self, id: NodeId, schema: &Value, mut resource: usize) -> Result<usize> {
        let text = |key| child(schema, key).and_then(Value::as_str);
        let SchemaResource { uri: base, draft, .. } = self.resources[resource].clone();
        let (uri, fragment) =
            split(text(if draft == Some(4) { "id" } else { "$id" }).unwrap_or(""));
        if !uri.is_empty() {
            let draft = text("$schema").and_then(draft_of).or(draft);
            let outer = resource;
            resource = self.add_resource(&join(&base, uri), schema, draft)?;
            if self.nodes[id].parent.is_none() && self.resources[outer].schema == *schema {
                // The name of the reference and the `$id` mean the same document.
                self.by_uri.insert(base, resource);
            }
        }
        for anchor in
            [Some(fragment), text("$anchor"), text("$dynamicAnchor")].into_iter().flatten()
        {
            if !anchor.is_empty() {
                self.anchors.insert((resource, anchor.to_owned()), id);
            }
        }
        Ok(resource)
    }

    /// Checks the shape of a keyword's value, and returns its data and its subschemas.
    fn keyword(
        &mut self,
        id: NodeId,
        resource: usize,
        name: &str,
        shape: Shape,
        value: &Value,
    ) -> Result<(Value, Vec<NodeId>)> {
        let mut schemas = Vec::new();
        let mut add = |schema: &Value, pointer: String| {
            self.node(schema, resource, Some(id), pointer).map(|node| schemas.push(node))
        };

        let data = match (shape, value) {
            (Shape::Schema, _) => add(value, format!("/{name}")).map(|()| Value::Null)?,
            (Shape::Schemas, Value::Array(items)) if !items.is_empty() => {
                for (index, schema) in items.iter().enumerate() {
                    add(schema, format!("/{name}/{index}"))?;
                }
                Value::Null
            }
            (Shape::SchemasByName | Shape::Dependencies, Value::Object(object)) => {
                let mut data = Vec::new();
                for (key, schema) in object.iter() {
                    data.push(Value::String(Arc::clone(key)));
                    if shape == Shape::Dependencies && schema.is_array_of_strings() {
                        data.push(schema.clone());
                    } else {
                        add(schema, format!("/{name}/{key:.100}"))?;
                    }
                }
                Value::Array(data.into())
            }
            (Shape::Names, _) if value.is_array_of_strings() => sorted(value.items()),
            (Shape::Values, Value::Array(items)) => sorted(items),
            (Shape::OneValue, _) => Value::Array([value.clone()].into()),
            (Shape::Types, _) if kinds_of_types(value).is_some() => value.clone(),
            (Shape::Count, Value::Number(it)) if it.is_integer() && *it >= Number::default() => {
                value.clone()
            }
            (Shape::Numeric, Value::Number(_))
            | (Shape::Text, Value::String(_))
            | (Shape::Flag, Value::Bool(_)) => value.clone(),
            _ => {
                return Err(self.invalid(id, format!("`{name}` has to be {}", shape.description())));
            }
        };
        Ok((data, schemas))
    }

    fn add_keyword(&mut self, id: NodeId, resource: usize, keyword: Keyword) {
        match keyword.name {
            "type" => self.nodes[id].kinds = kinds_of_types(&keyword.data).unwrap_or(ALL),
            "uniqueItems" if keyword.data == Value::Bool(false) => {}
            // Generators write `false` in this way for older drafts.
            "not" if self.nodes[keyword.schemas[0]].allows_anything() => self.nodes[id].kinds = 0,
            name => {
                if name == "$ref" {
                    self.unresolved.push((id, resource));
                }
                self.nodes[id].keywords.push(keyword);
            }
        }
    }

    /// Gives the `$ref` of a node its target. That may add nodes, since a pointer can lead anywhere in a document.
    fn resolve(&mut self, id: NodeId, resource: usize) -> Result<()> {
        let keywords = &self.nodes[id].keywords;
        let Some(index) = keywords.iter().position(|it| it.name == "$ref") else { return Ok(()) };
        let written = keywords[index].data.as_str().unwrap_or_default().to_owned();
        let (uri, fragment) = split(&written);
        let joined = || self.by_uri.get(&*join(&self.resources[resource].uri, uri));
        let found =
            if uri.is_empty() { Some(&resource) } else { self.by_uri.get(uri).or_else(joined) };
        let Some(&found) = found else {
            if draft_of(uri).is_some() {
                // Every validator has the schemas of the drafts. The check treats them as unknown constraints.
                self.nodes[id].keywords[index].name = "$ref to a draft";
                return Ok(());
            }
            let cause =
                format!("`{uri:.100}` isn't fetched: register it, and reference it by this name");
            return Err(self.invalid(id, cause));
        };

        let fragment = percent_decode_str(fragment).decode_utf8_lossy();
        let target = if fragment.is_empty() || fragment.starts_with('/') {
            let mut keys =
                fragment.split('/').skip(1).map(|it| it.replace("~1", "/").replace("~0", "~"));
            let schema =
                keys.try_fold(&self.resources[found].schema, |at, key| child(at, &key)).cloned();
            schema.map(|it| self.node(&it, found, None, format!("{written:.200}"))).transpose()?
        } else {
            self.anchors.get(&(found, fragment.into_owned())).copied()
        };
        let missing = || self.invalid(id, format!("the `$ref` `{written:.200}` leads nowhere"));
        let schemas = vec![target.ok_or_else(missing)?];
        self.nodes[id].keywords[index] =
            Keyword { name: "$ref", kinds: ALL, data: Value::Null, schemas };
        Ok(())
    }

    /// Fails if a schema applies itself to the same value again, since no validator would end.
    fn check_cycles(
        &self,
        id: NodeId,
        path: &mut Vec<NodeId>,
        is_checked: &mut [bool],
    ) -> Result<()> {
        if is_checked[id] {
            return Ok(());
        }
        if path.contains(&id) {
            let cause = "`$ref` leads back here without passing a property or an item";
            return Err(self.invalid(id, cause.to_owned()));
        }
        if path.len() > MAX_DEPTH {
            return Err(self.invalid(id, format!("`$ref` leads more than {MAX_DEPTH} levels deep")));
        }
        path.push(id);
        for keyword in self.nodes[id].keywords.iter().filter(|it| it.kinds == ALL) {
            keyword
                .schemas
                .iter()
                .try_for_each(|next| self.check_cycles(*next, path, is_checked))?;
        }
        path.pop();
        is_checked[id] = true;
        Ok(())
    }
}

/// Finds what draft 2020-12 calls `name`, and returns the keyword that has it in this object, and its value.
fn find<'a>(
    object: &'a Object,
    name: &'static str,
    is_known: bool,
    draft: Option<Draft>,
) -> Option<(&'static str, &'a Value)> {
    let is_tuple = || draft != Some(2020) && matches!(object.get("items"), Some(Value::Array(_)));
    let is = |key, flag| object.get(key) == Some(&Value::Bool(flag));
    let written = match name {
        // Up to draft 7, `$ref` hides its neighbors.
        _ if name != "$ref" && draft.is_some_and(|it| it <= 7) && object.contains_key("$ref") => {
            return None;
        }
        "prefixItems" if is_tuple() => "items",
        "items" if is_tuple() => "additionalItems",
        // In draft 4, a flag makes a bound exclusive.
        "exclusiveMinimum" if is(name, true) => "minimum",
        "exclusiveMaximum" if is(name, true) => "maximum",
        "exclusiveMinimum" | "exclusiveMaximum" if is(name, false) => return None,
        _ if !is_known => return None,
        _ => name,
    };
    Some((written, object.get(written)?))
}

fn kinds_of_types(value: &Value) -> Option<Kinds> {
    let names = if let Value::Array(names) = value { names } else { std::slice::from_ref(value) };
    names.iter().try_fold(0, |kinds, name| {
        Some(kinds | TYPES.iter().find(|it| Some(it.0) == name.as_str())?.1)
    })
}

fn sorted(values: &[Value]) -> Value {
    let mut values = values.to_vec();
    values.sort_unstable();
    values.dedup();
    Value::Array(values.into())
}

fn child<'a>(value: &'a Value, key: &str) -> Option<&'a Value> {
    match value {
        Value::Object(object) => object.get(key),
        _ => value.items().get(key.parse::<usize>().ok()?),
    }
}

/// Splits off the fragment.
fn split(uri: &str) -> (&str, &str) {
    uri.split_once('#').unwrap_or((uri, ""))
}

/// Resolves a URI against the one around it.
fn join(base: &str, uri: &str) -> String {
    if uri.split('/').next().is_some_and(|first| first.contains(':')) {
        return uri.to_owned();
    }
    let mut segments = Vec::from_iter(base.split('/'));
    let n_of_host = if base.contains("://") { 3 } else { 0 };
    segments.truncate(if uri.starts_with('/') {
        n_of_host
    } else {
        n_of_host.max(segments.len() - 1)
    });
    for segment in uri.split('/') {
        match segment {
            "." | "" => {}
            ".." if segments.len() > n_of_host => _ = segments.pop(),
            _ => segments.push(segment),
        }
    }
    segments.join("/")
}
