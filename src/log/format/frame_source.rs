//! The source of frames that are appended as they are.

/// Where frames come from, which decides whether their checksums are verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FrameSource {
    /// A peer, a server or a file. The checksums are the only protection against damage on the way.
    Foreign,
    /// This process has just encoded them, or read and verified them.
    Own,
}
