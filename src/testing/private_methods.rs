//! The private methods of public types. A test that imports these traits calls them as the crate does.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::log::fs::FileSystem;
use crate::log::{
    Append, Appended, CatalogReader, CommittedLog, Ends, Log, LogConfig, LogEntry, LogError,
    LogReader, LogSet, Offset, PackStatus, SegmentInfo,
};

/// Declares a trait whose functions call the type's own functions of the same names.
macro_rules! expose {
    (
        $type:ident as $trait:ident;
        $(functions { $(fn $function:ident($($a:ident: $a_type:ty),*) -> $a_output:ty;)* })?
        $(methods { $(fn $method:ident(&self $(, $b:ident: $b_type:ty)*) -> $b_output:ty;)* })?
        $(async_methods { $(fn $later:ident(&self $(, $c:ident: $c_type:ty)*) -> $c_output:ty;)* })?
    ) => {
        #[allow(missing_docs, async_fn_in_trait, reason = "the type documents them, and is the only implementor")]
        pub trait $trait {
            $($(fn $function($($a: $a_type),*) -> $a_output;)*)?
            $($(fn $method(&self $(, $b: $b_type)*) -> $b_output;)*)?
            $($(async fn $later(&self $(, $c: $c_type)*) -> $c_output;)*)?
        }

        impl $trait for $type {
            $($(fn $function($($a: $a_type),*) -> $a_output {
                $type::$function($($a),*)
            })*)?
            $($(fn $method(&self $(, $b: $b_type)*) -> $b_output {
                $type::$method(self $(, $b)*)
            })*)?
            $($(async fn $later(&self $(, $c: $c_type)*) -> $c_output {
                $type::$later(self $(, $c)*).await
            })*)?
        }
    };
}

expose! {
    Log as LogMethods;
    functions {
        fn open_on(fs: Arc<dyn FileSystem>, dir: &Path, config: LogConfig) -> Result<Log, LogError>;
    }
    methods {
        fn append_group(&self, batches: &[Append<'_>]) -> Vec<Result<Appended, LogError>>;
        fn commit(&self, up_to: Offset) -> ();
        fn committed(&self) -> CommittedLog;
        fn committed_offset(&self) -> Offset;
        fn config(&self) -> &LogConfig;
        fn ends(&self) -> Result<Ends, LogError>;
        fn last_timestamp_us(&self) -> Option<u64>;
        fn pack_status(&self) -> PackStatus;
        fn refusal(&self) -> Option<LogError>;
        fn segments(&self) -> Vec<SegmentInfo>;
        fn size_bytes(&self) -> u64;
        fn truncate_after(&self, offset: Offset) -> Result<(), LogError>;
    }
}

expose! {
    LogReader as LogReaderMethods;
    functions {
        fn open_on(fs: Arc<dyn FileSystem>, dir: &Path) -> Result<LogReader, LogError>;
    }
}

expose! {
    LogSet as LogSetMethods;
    functions {
        fn open_on(fs: Arc<dyn FileSystem>, dir: &Path, config: LogConfig) -> Result<LogSet, LogError>;
    }
}

expose! {
    CatalogReader as CatalogReaderMethods;
    functions {
        fn open_on(fs: Arc<dyn FileSystem>, dir: &Path) -> Result<CatalogReader, LogError>;
    }
    methods {
        fn locate(&self, log: &LogEntry) -> Result<PathBuf, LogError>;
        fn path_of(&self, log: &LogEntry) -> PathBuf;
        fn unlisted(&self) -> Result<Vec<PathBuf>, LogError>;
    }
}

#[cfg(feature = "program")]
pub use of_client::ClientMethods;

#[cfg(feature = "program")]
mod of_client {
    use crate::client::{Client, ClientConfig, ClientError, LogStatus};
    use crate::log::{
        GroupReset, GroupStatus, GroupSummary, LogName, LogSettings, LogSummary, ResetOptions,
    };
    use crate::service::{ClusterChange, ClusterInfo};

    expose! {
        Client as ClientMethods;
        functions {
            fn lazy(address: &str, config: ClientConfig) -> Result<Client, ClientError>;
        }
        methods {
            fn address(&self) -> &str;
        }
        async_methods {
            fn change_cluster(&self, change: ClusterChange) -> Result<(), ClientError>;
            fn cluster(&self) -> Result<ClusterInfo, ClientError>;
            fn create_log(&self, name: &LogName, settings: LogSettings) -> Result<LogSummary, ClientError>;
            fn delete_group(&self, name: &str, force: bool) -> Result<(), ClientError>;
            fn delete_group_offsets(&self, name: &str, topic: &LogName, force: bool) -> Result<(), ClientError>;
            fn delete_log(&self, name: &LogName) -> Result<(), ClientError>;
            fn describe_group(&self, name: &str) -> Result<GroupStatus, ClientError>;
            fn list_groups(&self) -> Result<Vec<GroupSummary>, ClientError>;
            fn list_logs(&self) -> Result<Vec<LogSummary>, ClientError>;
            fn reset_group(&self, name: &str, topic: &LogName, options: ResetOptions) -> Result<GroupReset, ClientError>;
            fn unconfirmed_info(&self) -> Result<LogStatus, ClientError>;
        }
    }
}
