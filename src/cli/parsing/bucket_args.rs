//! How a command reaches a bucket.

use std::env;
use std::sync::Arc;

use clap::Args;

use crate::bucket::{Bucket, BucketUrl};
use crate::cli::reporting::failure::Failure;

/// The flag for credentials. Endpoint, region and keys come from the usual `AWS_*` variables.
#[derive(Args, Clone, Debug)]
pub(crate) struct CredentialArgs {
    /// Without keys in the AWS_* variables, get credentials for the bucket from the instance metadata service
    #[arg(long)]
    bucket_instance_role: bool,
}

impl CredentialArgs {
    /// A client for a URL. It sends no request. The URL is parsed here, because clap would repeat one that has a key.
    pub(crate) fn open(&self, url: &str) -> Result<Arc<Bucket>, Failure> {
        let url = BucketUrl::parse(url).map_err(Failure::usage)?;
        Bucket::open(&url, variables(), self.bucket_instance_role).map_err(Failure::usage)
    }

    /// Like [`CredentialArgs::open`], for a command that has to wait out an outage of the store.
    pub(crate) fn open_with_retries(&self, url: &str) -> Result<Arc<Bucket>, Failure> {
        let url = BucketUrl::parse(url).map_err(Failure::usage)?;
        Bucket::open_with_retries(&url, variables(), self.bucket_instance_role)
            .map_err(Failure::usage)
    }
}

fn variables() -> impl Iterator<Item = (String, String)> {
    env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
}
