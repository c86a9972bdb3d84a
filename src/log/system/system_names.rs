//! Names that operating systems and storage software create in any directory. They are ignored in a
//! log's directory, so that nobody is asked to move them away.

/// Complete names.
const NAMES: [&str; 24] = [
    // File systems, snapshots and quotas.
    "lost+found",
    ".snapshot",
    ".snapshots",
    ".zfs",
    ".glusterfs",
    ".lustre",
    ".fscrypt",
    "aquota.user",
    "aquota.group",
    // Network storage.
    "@eaDir",
    "#snapshot",
    "#recycle",
    "@Recycle",
    // Volumes of Kubernetes.
    "..data",
    // Desktops that have mounted the volume.
    ".DS_Store",
    ".Spotlight-V100",
    ".TemporaryItems",
    ".Trashes",
    ".fseventsd",
    ".directory",
    "$RECYCLE.BIN",
    "System Volume Information",
    "Thumbs.db",
    "desktop.ini",
];

/// Beginnings of names. NFS, FUSE and SMB rename a removed file like this while it's still open
/// somewhere.
const BEGINNINGS: [&str; 6] = [".nfs0", ".fuse_hidden", ".smbdelete", "..20", "._", ".Trash-"];

/// Whether an operating system or storage software uses this name.
pub(in crate::log) fn is_systems(name: &str) -> bool {
    NAMES.contains(&name) || BEGINNINGS.iter().any(|beginning| name.starts_with(beginning))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_systems_name_is_told_from_a_persons() {
        for name in ["lost+found", ".nfs000000000a1b2c3d00000001", "._0.store", "..2026_01_02"] {
            assert!(is_systems(name), "{name}");
        }
        for name in ["notes.txt", "lost+found.txt", ".0.store.aB3dEf", "0.store.new", ".nfsrc"] {
            assert!(!is_systems(name), "{name}");
        }
    }
}
