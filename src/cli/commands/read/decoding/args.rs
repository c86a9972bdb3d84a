//! The flags of `read --decode`. Each of the others, except `--no-decode`, implies `--decode`, so they have no
//! environment variables.

use std::path::PathBuf;

use clap::Args;

use super::super::filter_args::FilterArgs;
use super::decoder::{Decoder, Schemas};
use super::encoded::EncodedRecords;
use super::notes::Notes;
use super::registry::RegistrySchemas;
use super::schema_file;
use super::topic::{TopicSchemas, TopicSource};
use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::client::Token;
use crate::client::schema_registry::SchemaRegistry;
use crate::decoding::{DEFAULT_TOPIC, Style, Subjects};
use crate::error::StableCode;
use crate::locks::Mutex;
use crate::log::LogName;
use crate::text::decoded_record::needs_decoded_key;

#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Avro, Protobuf and JSON Schema")]
pub(in crate::cli::commands::read) struct DecodeArgs {
    /// Show and search keys and values as JSON, or as bytes with a note if they can't be decoded; the flags for
    /// schemas and for the JSON imply it
    #[arg(long)]
    decode: bool,

    /// Search the stored bytes; otherwise a search that meets Avro or Protobuf without --decode exits with 1
    #[arg(long, conflicts_with_all = ["decode", "print_defaults", "debezium_types"])]
    #[arg(conflicts_with_all = ["schemas_topic", "schema_registry", "schema"])]
    no_decode: bool,

    /// Also print Protobuf's fields that have their default, such as 0 and false
    // A search sees them even without this flag. An optional field that isn't set is always left out.
    #[arg(long)]
    print_defaults: bool,

    /// Print the dates, times and decimals in Debezium's Avro as text, such as "2026-12-19" and "19.90"
    #[arg(long)]
    debezium_types: bool,

    /// Take the schemas from this topic [default: _schemas]
    #[arg(long, value_name = "NAME", value_parser = LogName::parse_topic)]
    schemas_topic: Option<LogName>,

    /// Ask this registry for the schemas, such as https://registry:8081
    ///
    /// After an outage or a rate limit, a request is repeated for as long as --retry-for says, by default for 20s.
    #[arg(long, value_name = "URL", conflicts_with = "schemas_topic")]
    schema_registry: Option<String>,

    /// Log in to the registry as this user
    #[arg(long, value_name = "NAME")]
    #[arg(requires_all = ["schema_registry", "schema_registry_password_file"])]
    schema_registry_user: Option<String>,

    /// A file with that user's password, readable only by its owner
    #[arg(long, value_name = "FILE", requires = "schema_registry_user")]
    schema_registry_password_file: Option<PathBuf>,

    /// The CAs of the registry's certificate (PEM) [default: those of the system]
    #[arg(long, value_name = "FILE", requires = "schema_registry")]
    schema_registry_ca: Option<PathBuf>,

    /// The schema of values without an id: an .avsc, a .proto, a folder of them, or a descriptor set
    ///
    /// Repeat it for the files that the schema refers to, that extend it, or that have the type in an `Any`. Imports
    /// are also looked for in the file's folder and those above it. If two files define a type differently, name the
    /// right one.
    #[arg(long, value_name = "PATH")]
    schema: Vec<PathBuf>,

    /// With --schema: the Protobuf message or the Avro record [default: the type of the one file that no other uses]
    #[arg(long, value_name = "NAME", requires = "schema")]
    message: Option<String>,

    /// Use --schema also for values that have an id; keys keep the schemas of their ids
    #[arg(long, requires = "schema")]
    schema_overrides_id: bool,
}

impl DecodeArgs {
    /// Whether records are decoded. `--no-decode` overrides the configuration file.
    pub(in crate::cli::commands::read) const fn is_wanted(&self) -> bool {
        let names_schemas = self.schemas_topic.is_some()
            || self.schema_registry.is_some()
            || !self.schema.is_empty();
        !self.no_decode
            && (self.decode || self.print_defaults || self.debezium_types || names_schemas)
    }

    /// What finds the records of `log` that a search can't see into, unless it decodes them or asks for their bytes.
    pub(in crate::cli::commands::read) fn encoded_records(
        &self,
        filter: &FilterArgs,
        server: &ServerArgs,
        context: &Context,
        log: &LogName,
    ) -> Result<Option<EncodedRecords>, Failure> {
        let Some(filter) = filter.stored() else { return Ok(None) };
        if self.no_decode || !(filter.has_pattern() || needs_decoded_key(filter)) {
            return Ok(None);
        }
        let subjects = Subjects::of_topic(log.topic(), true);
        let schemas = TopicSchemas::new(self.topic(server, true, context)?, subjects);
        Ok(Some(EncodedRecords { schemas, filter: filter.clone() }))
    }

    /// A decoder for the records of `log`, if one is wanted.
    pub(in crate::cli::commands::read) fn decoder(
        &self,
        log: &LogName,
        filter: &FilterArgs,
        server: &ServerArgs,
        skips_corrupt: bool,
        context: &Context,
    ) -> Result<Option<Decoder>, Failure> {
        if !self.is_wanted() {
            return Ok(None);
        }

        let subjects = Subjects::of_topic(log.topic(), true);
        let schemas = match &self.schema_registry {
            Some(url) => {
                Schemas::Registry(RegistrySchemas::new(self.registry(url, server)?, subjects)?)
            }
            None => Schemas::Topic(TopicSchemas::new(
                self.topic(server, skips_corrupt, context)?,
                subjects,
            )),
        };

        let file =
            schema_file::load(&self.schema, self.message.as_deref(), self.schema_overrides_id)?;
        for note in file.iter().flat_map(|file| &file.notes) {
            context.note(note);
        }

        Ok(Some(Decoder {
            schemas: Mutex::new(schemas),
            file,
            file_overrides_id: self.schema_overrides_id,
            style: Style {
                prints_defaults: self.print_defaults,
                has_debezium_types: self.debezium_types,
                is_searched: filter.decoded().is_some(),
            },
            filter: filter.decoded().cloned(),
            prints_context: filter.context().is_some(),
            notes: Mutex::new(Notes::new(context)),
        }))
    }

    fn topic(
        &self,
        server: &ServerArgs,
        skips_corrupt: bool,
        context: &Context,
    ) -> Result<TopicSource, Failure> {
        Ok(TopicSource {
            name: match &self.schemas_topic {
                Some(name) => name.clone(),
                None => LogName::new(DEFAULT_TOPIC).map_err(crate::log::LogError::from)?,
            },
            is_required: self.schemas_topic.is_some(),
            may_be_denied: !self.schema.is_empty(),
            root: context.root.clone(),
            server: server.clone(),
            skips_corrupt,
            target: None,
            read_to: None,
        })
    }

    fn registry(&self, url: &str, server: &ServerArgs) -> Result<SchemaRegistry, Failure> {
        let login = match (&self.schema_registry_user, &self.schema_registry_password_file) {
            (Some(user), Some(path)) => Some(
                Token::password_file(user, path)
                    .map_err(|error| Failure::new(StableCode::Password, error.to_string()))?,
            ),
            _ => None,
        };
        SchemaRegistry::new(url, self.schema_registry_ca.clone(), login, server.retry_for)
            .map_err(|reason| Failure::usage(format!("can't use --schema-registry: {reason}")))
    }
}
