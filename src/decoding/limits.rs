//! The limits on schemas of all types.

/// The most text of a schema together with all that it references, and the most of those.
pub(crate) const MAX_SCHEMA_BYTES: usize = 4 << 20;
pub(crate) const MAX_REFERENCES: usize = 500;

/// Each type keeps a copy of its namespace, so a long one could take gigabytes.
const MAX_NAME_BYTES: usize = 1024;

pub(super) fn check_name(n_bytes: usize) -> Result<(), String> {
    if n_bytes > MAX_NAME_BYTES {
        return Err(format!("the full name of a type is longer than {MAX_NAME_BYTES} bytes"));
    }
    Ok(())
}
