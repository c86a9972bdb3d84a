//! A disk: files and directories, each with the state that programs see and the state that survives a power cut.
//!
//! Syncing a file makes its bytes and its length durable, but not its name. Syncing a directory makes its names
//! durable, but not their files: a file that was never synced may vanish all the same, as on ext4 without a journal.
//! POSIX promises no more than that.

mod content;
mod names;

use std::collections::BTreeMap;

pub(crate) use self::content::Content;
pub(crate) use self::names::Names;
use crate::numbers::Numbers;

/// The inode of the root directory.
pub(crate) const ROOT: u64 = 1;

/// A file or a directory.
#[derive(Clone, Debug)]
pub(crate) enum Node {
    File(Content),
    Dir(Names),
}

/// All nodes by inode. Nodes without a name stay, since a process may have them open.
#[derive(Clone, Debug)]
pub(crate) struct Disk {
    nodes: BTreeMap<u64, Node>,
    next_inode: u64,
}

impl Disk {
    pub(crate) fn empty() -> Disk {
        let nodes = BTreeMap::from([(ROOT, Node::Dir(Names::default()))]);
        Disk { nodes, next_inode: ROOT + 1 }
    }

    pub(crate) fn node(&self, inode: u64) -> Option<&Node> {
        self.nodes.get(&inode)
    }

    pub(crate) fn file(&mut self, inode: u64) -> Option<&mut Content> {
        match self.nodes.get_mut(&inode)? {
            Node::File(content) => Some(content),
            Node::Dir(_) => None,
        }
    }

    pub(crate) fn dir(&mut self, inode: u64) -> Option<&mut Names> {
        match self.nodes.get_mut(&inode)? {
            Node::Dir(names) => Some(names),
            Node::File(_) => None,
        }
    }

    pub(crate) fn child(&self, parent: u64, name: &str) -> Option<u64> {
        match self.node(parent)? {
            Node::Dir(names) => names.live().get(name).copied(),
            Node::File(_) => None,
        }
    }

    /// Creates a node with a name, and returns its inode.
    pub(crate) fn create(&mut self, parent: u64, name: &str, node: Node) -> Option<u64> {
        let inode = self.next_inode;
        self.dir(parent)?.add(name, inode);
        self.nodes.insert(inode, node);
        self.next_inode += 1;
        Some(inode)
    }

    /// Returns the disk as it is when the power is back.
    pub(crate) fn after_cut(&self, numbers: &mut Numbers) -> Disk {
        let mut left = Disk { nodes: BTreeMap::new(), next_inode: self.next_inode };
        let mut reached = vec![ROOT];
        while let Some(inode) = reached.pop() {
            let node = match &self.nodes[&inode] {
                Node::File(content) => Node::File(content.after_cut(numbers)),
                Node::Dir(names) => {
                    let mut names = names.after_cut(numbers);
                    names.retain(|_, inode| !self.may_vanish(*inode) || numbers.one_in(2));
                    reached.extend(names.values());
                    Node::Dir(Names::of(names))
                }
            };
            left.nodes.insert(inode, node);
        }
        left
    }

    fn may_vanish(&self, inode: u64) -> bool {
        matches!(&self.nodes[&inode], Node::File(content) if !content.is_durable())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_synced_file_is_lost_with_its_name() {
        let mut disk = Disk::empty();
        let inode = disk.create(ROOT, "file", Node::File(Content::default())).expect("a file");
        let content = disk.file(inode).expect("a file");
        content.write(0, b"synced");
        content.sync();
        let is_there = |disk: &Disk, seed| {
            let mut left = disk.after_cut(&mut Numbers::new(seed));
            let inode = left.child(ROOT, "file");
            inode.is_some_and(|inode| left.file(inode).expect("a file").live() == b"synced")
        };
        assert!((0..50).any(|seed| is_there(&disk, seed)));
        assert!(!(0..50).all(|seed| is_there(&disk, seed)));
        disk.dir(ROOT).expect("a directory").sync();
        assert!((0..50).all(|seed| is_there(&disk, seed)));
    }

    #[test]
    fn a_file_that_was_never_synced_is_lost_although_its_name_was() {
        let mut disk = Disk::empty();
        let inode = disk.create(ROOT, "file", Node::File(Content::default())).expect("a file");
        disk.dir(ROOT).expect("a directory").sync();
        let is_there = |disk: &Disk, seed| {
            disk.after_cut(&mut Numbers::new(seed)).child(ROOT, "file").is_some()
        };
        assert!(!(0..50).all(|seed| is_there(&disk, seed)));
        disk.file(inode).expect("a file").sync();
        assert!((0..50).all(|seed| is_there(&disk, seed)));
    }
}
