//! `topics restore --append-from`: opens the directory with the topics that producers have created again.

use super::RestoreArgs;
use super::directory::LockedDir;
use super::hints::explain_source;
use crate::backup::restore::{NewerTopic, Placement, SourceDir, is_of};
use crate::cli::commands::restore::source::Choice;
use crate::cli::parsing::settings::home;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::log::CatalogReader;
use crate::log::copies::restore::source::{Alterations, SourceLog};

/// Finds those of the restored topics that the directory has. `None` without `--append-from`.
pub(super) fn open(
    args: &RestoreArgs,
    backup: SourceDir<'_>,
    restored: &[SourceLog],
    context: &Context,
) -> Result<Option<(LockedDir, Vec<NewerTopic>)>, Failure> {
    let Some(path) = &args.append_from else { return Ok(None) };
    let root = home::directory(path);
    let catalog = CatalogReader::open(&root).and_then(|reader| reader.load());
    let catalog = catalog.map_err(|error| explain_source(error.into(), &root))?;

    let mut names = args.topics.clone();
    names.retain(|name| catalog.topic(name).is_ok());
    if names.is_empty() {
        // Examining the topics then reports that they are missing.
        names.clone_from(&args.topics);
    }
    let choice = Choice { topics: &names, ids: &[], includes_deleted: false, accepts_loss: false };
    let dir = LockedDir::open(path, &choice, context)?;

    let mut topics = Vec::new();
    for name in &names {
        let old = Vec::from_iter(restored.iter().filter(|log| is_of(name, log)));
        let logs = dir.examine(std::slice::from_ref(name), &Alterations::default())?;
        if logs[0].entry.id == old[0].entry.id {
            let message = format!("--append-from and --from have the same copy of {name}");
            let hint = "choose the older copy with --id, or leave out --append-from";
            return Err(Failure::usage(message).hint(hint));
        }
        let placement = Placement::choose(&args.options(), backup, &old, logs.len())?;
        topics.push(NewerTopic { logs, placement });
    }
    Ok(Some((dir, topics)))
}
