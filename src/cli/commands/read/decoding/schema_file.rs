//! Reads the files and folders of `--schema`. A file's extension tells its type.

use std::collections::HashSet;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf, absolute};

use crate::cli::reporting::failure::Failure;
use crate::decoding::{DecodeError, FileSchema, MAX_SCHEMA_BYTES, SchemaText};
use crate::text_file;

const TYPES: &str =
    "--schema takes an .avsc, a .proto, a folder of them, or a descriptor set with its imports";

/// The limits for all files together.
const MAX_FILES: usize = 10_000;
const MAX_TOTAL_BYTES: usize = 32 << 20;

#[derive(Clone, Copy, PartialEq, Eq)]
enum FileType {
    Avro,
    Proto,
    DescriptorSet,
}

impl FileType {
    fn of(path: &Path) -> FileType {
        match extension(path).as_str() {
            "avsc" | "json" => FileType::Avro,
            "proto" => FileType::Proto,
            _ => FileType::DescriptorSet,
        }
    }
}

/// Returns `None` without a path. If the schema `overrides_id`, each record's indexes can choose its message.
pub(super) fn load(
    paths: &[PathBuf],
    message: Option<&str>,
    overrides_id: bool,
) -> Result<Option<FileSchema>, Failure> {
    if paths.is_empty() {
        return Ok(None);
    }

    let unusable = |error: DecodeError| {
        let paths = Vec::from_iter(paths.iter().map(|path| path.to_string_lossy()));
        let failure = Failure::usage(format!("can't use {}: {}", paths.join(", "), error.brief()));
        match error {
            DecodeError::UndefinedType(_) | DecodeError::MissingImport { .. } => {
                failure.hint("add another --schema for the file that defines it, or for its folder")
            }
            _ => failure,
        }
    };

    let (file_type, files) = list(paths)?;
    let contents = read_all(&files)?;
    let schema = match file_type {
        FileType::Avro => {
            FileSchema::avro(&texts(&files, contents, paths)?, message).map_err(unusable)?
        }
        FileType::Proto => {
            let import = |root: &str, name: &str| import(Path::new(root), name, paths, &files);
            FileSchema::proto(&texts(&files, contents, paths)?, &import, message)
                .map_err(unusable)?
        }
        // Joined descriptor sets are one descriptor set.
        FileType::DescriptorSet => FileSchema::descriptor_set(&contents.concat(), message)
            .map_err(|it| unusable(it).hint(TYPES))?,
    };

    if !overrides_id {
        schema.check_type().map_err(unusable)?;
    }
    Ok(Some(schema))
}

/// Lists each file once: the named ones, and then those of their type in the folders.
fn list(paths: &[PathBuf]) -> Result<(FileType, Vec<PathBuf>), Failure> {
    let (mut folders, mut files): (Vec<_>, Vec<_>) =
        paths.iter().cloned().partition(|it| it.is_dir());
    let named_type = files.first().map(|path| FileType::of(path));
    while let Some(folder) = folders.pop() {
        for path in entries(&folder).map_err(|error| Failure::io("read", &folder, &error))? {
            // A link to a folder could lead in a circle.
            if path.is_dir() && !path.is_symlink() {
                folders.push(path);
            } else if path.is_file()
                && matches!(extension(&path).as_str(), "avsc" | "proto")
                && named_type.is_none_or(|it| it == FileType::of(&path))
            {
                files.push(path);
            }
        }
    }
    let mut seen = HashSet::new();
    files.retain(|path| seen.insert(path.canonicalize().unwrap_or_else(|_| path.clone())));
    let Some(first) = files.first() else {
        return Err(Failure::usage(format!("{} has no .avsc or .proto", paths[0].display())));
    };
    if let Some(other) = files.iter().find(|path| FileType::of(path) != FileType::of(first)) {
        let message =
            format!("{} and {} are schemas of different types", first.display(), other.display());
        return Err(Failure::usage(message).hint("name files of one type with --schema"));
    }
    Ok((FileType::of(first), files))
}

/// What a folder has, sorted, and without what is hidden.
fn entries(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if !entry.file_name().as_encoded_bytes().starts_with(b".") {
            paths.push(entry.path());
        }
    }
    paths.sort_unstable();
    Ok(paths)
}

fn extension(path: &Path) -> String {
    path.extension().unwrap_or_default().to_string_lossy().to_ascii_lowercase()
}

fn read_all(files: &[PathBuf]) -> Result<Vec<Vec<u8>>, Failure> {
    let mut contents = Vec::new();
    let mut total_bytes = 0;
    for path in files {
        let bytes = read(path).map_err(|error| Failure::io("read", path, &error))?;
        total_bytes += bytes.len();
        if files.len() > MAX_FILES || total_bytes > MAX_TOTAL_BYTES {
            let message = format!(
                "--schema takes at most {MAX_FILES} files and {} MiB",
                MAX_TOTAL_BYTES >> 20
            );
            return Err(Failure::usage(message).hint("name a smaller folder"));
        }
        contents.push(bytes);
    }
    Ok(contents)
}

fn texts(
    files: &[PathBuf],
    contents: Vec<Vec<u8>>,
    named: &[PathBuf],
) -> Result<Vec<SchemaText>, Failure> {
    let schema_text = |(file, bytes): (&PathBuf, Vec<u8>)| {
        let path = file.display().to_string();
        let text =
            text(&bytes).map_err(|cause| Failure::usage(format!("can't use {path}: {cause}")))?;
        Ok(SchemaText { path, text, is_named: named.contains(file) })
    };
    files.iter().zip(contents).map(schema_text).collect()
}

fn import(
    root: &Path,
    name: &str,
    paths: &[PathBuf],
    files: &[PathBuf],
) -> Result<Option<String>, DecodeError> {
    let Some(path) = find_import(root, name, paths, files) else { return Ok(None) };
    let found = read(&path).map_err(|error| error.to_string()).and_then(|bytes| text(&bytes));
    found
        .map(Some)
        .map_err(|cause| DecodeError::InvalidSchema(format!("{}: {cause}", path.display())))
}

/// An import may be relative to a named folder, or to any folder above `root`. It may also be the only named file, or
/// in the end the only listed one, whose path ends with its name.
fn find_import(root: &Path, name: &str, paths: &[PathBuf], files: &[PathBuf]) -> Option<PathBuf> {
    let name = Path::new(name);
    let only = |among: &[PathBuf]| {
        let mut found = among.iter().filter(|path| *path != root && path.ends_with(name));
        let first = found.next()?;
        found.next().is_none().then(|| first.clone())
    };
    let full_root = absolute(root).ok()?;
    let folders = paths.iter().map(PathBuf::as_path).chain(full_root.ancestors());
    only(paths)
        .or_else(|| folders.map(|folder| folder.join(name)).find(|path| path.is_file()))
        .or_else(|| only(files))
}

fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(MAX_SCHEMA_BYTES as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > MAX_SCHEMA_BYTES {
        return Err(io::Error::other(format!("it is longer than {} MiB", MAX_SCHEMA_BYTES >> 20)));
    }
    Ok(bytes)
}

fn text(bytes: &[u8]) -> Result<String, String> {
    text_file::decode(bytes).map(String::from).map_err(|error| error.to_string())
}
