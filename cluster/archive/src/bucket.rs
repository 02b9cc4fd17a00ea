//! Archive in a bucket of a server that speaks S3.
//!
//! The `AWS_` variables of the environment select the server and the credentials.

use std::sync::{LazyLock, mpsc};
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _};
use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::path::Path;
use object_store::{ObjectStore as _, ObjectStoreExt as _, PutPayload, RetryConfig};
use tokio::runtime::{Builder, Runtime};

use crate::error::Cause;

/// Maximum number of retries of a request. Too low: a short outage fails queries. Too high: clients
/// wait long for an error.
const RETRY_COUNT_MAX: usize = 4;
/// Maximum time of an operation with its retries. Too low: files do not pass a slow network. Too high:
/// a server that does not respond blocks queries and erasures for long.
const OPERATION_TIMEOUT: Duration = Duration::from_mins(2);
/// Maximum length of the message of a server. Too low: it lacks the cause. Too high: it floods the log.
const MESSAGE_CHARS_MAX: usize = 400;
/// Name of the empty object that tests a bucket.
const PROBE: &str = "pyralog-probe";
/// Variables whose values no error may contain.
const CREDENTIAL_VARIABLES: [&str; 3] = [
    "AWS_ACCESS_KEY_ID",
    "AWS_SECRET_ACCESS_KEY",
    "AWS_SESSION_TOKEN",
];

/// Runtime of all requests. The callers block, and some of them have no runtime.
static RUNTIME: LazyLock<std::io::Result<Runtime>> = LazyLock::new(|| {
    let mut builder = Builder::new_multi_thread();
    builder.worker_threads(1).thread_name("archive");
    builder.enable_all().build()
});

/// Client of a bucket. Clones share their connections.
#[derive(Clone)]
pub(crate) struct Bucket(AmazonS3);

impl Bucket {
    pub(crate) fn connect(bucket: &str) -> Result<Self, Cause> {
        let retry = RetryConfig {
            max_retries: RETRY_COUNT_MAX,
            ..RetryConfig::default()
        };
        let builder = AmazonS3Builder::from_env().with_bucket_name(bucket);
        Ok(Self(builder.with_retry(retry).build()?))
    }

    /// Checks that objects can be written and deleted, and that deleted ones are gone.
    pub(crate) fn probe(self, prefix: &str) -> Result<(), Cause> {
        let path = object_path(prefix, PROBE)?;
        let probed = run(async move {
            let written = self.0.put(&path, PutPayload::default()).await?;
            self.0.delete(&path).await?;
            match written.version.as_deref() {
                None | Some("" | "null") => Ok(()),
                Some(_) => Err(Cause::Versioned),
            }
        });
        probed.map_err(|cause| match cause {
            Cause::Missing => Cause::Storage("the bucket does not exist; create it".to_owned()),
            cause => cause,
        })
    }

    /// Returns the names of the Parquet files among the first objects below a prefix.
    pub(crate) fn list(self, prefix: &str, object_count_max: usize) -> Result<Vec<String>, Cause> {
        let prefix = object_path(prefix, "")?;
        run(async move {
            let (mut objects, mut names) = (
                self.0.list(Some(&prefix)).take(object_count_max),
                Vec::new(),
            );
            while let Some(object) = objects.try_next().await? {
                if object.location.extension() == Some("parquet") {
                    let name = object
                        .location
                        .as_ref()
                        .strip_prefix(prefix.as_ref())
                        .unwrap_or_default();
                    names.push(name.trim_start_matches('/').to_owned());
                }
            }
            Ok(names)
        })
    }

    pub(crate) fn write(self, prefix: &str, name: &str, content: Bytes) -> Result<(), Cause> {
        let path = object_path(prefix, name)?;
        run(async move {
            self.0.put(&path, content.into()).await?;
            Ok(())
        })
    }

    /// Reads an object that must have this length.
    pub(crate) fn read(self, prefix: &str, name: &str, length: u64) -> Result<Vec<u8>, Cause> {
        let path = object_path(prefix, name)?;
        run(async move {
            let mut chunks = self.0.get(&path).await?.into_stream();
            let mut content = Vec::new();
            while let Some(chunk) = chunks.try_next().await? {
                if (content.len() + chunk.len()) as u64 > length {
                    return Err(Cause::Changed);
                }
                content.extend_from_slice(&chunk);
            }
            Ok(content)
        })
    }

    /// Deletes an object. S3 reports success if it does not exist.
    pub(crate) fn delete(self, prefix: &str, name: &str) -> Result<(), Cause> {
        let path = object_path(prefix, name)?;
        run(async move { Ok(self.0.delete(&path).await?) })
    }
}

fn object_path(prefix: &str, name: &str) -> Result<Path, Cause> {
    let path = Path::parse(format!("{prefix}/{name}"));
    path.map_err(|error| Cause::Storage(error.to_string()))
}

/// Runs an operation, and waits for its result.
fn run<T: Send + 'static>(
    operation: impl Future<Output = Result<T, Cause>> + Send + 'static,
) -> Result<T, Cause> {
    let runtime = RUNTIME.as_ref();
    let runtime = runtime.map_err(|error| Cause::Storage(error.to_string()))?;
    // Not `block_on`, which panics inside of another executor.
    let (sender, result) = mpsc::sync_channel(1);
    runtime.spawn(async move {
        let finished = tokio::time::timeout(OPERATION_TIMEOUT, operation).await;
        let timeout = |_| Err(Cause::Storage("the server does not respond".to_owned()));
        // The caller waits until the sender is dropped.
        let _ = sender.send(finished.unwrap_or_else(timeout));
    });
    let failure = |_| Err(Cause::Storage("the S3 client has failed".to_owned()));
    result.recv().unwrap_or_else(failure)
}

impl From<object_store::Error> for Cause {
    fn from(error: object_store::Error) -> Self {
        if matches!(error, object_store::Error::NotFound { .. }) {
            return Self::Missing;
        }
        let credentials = CREDENTIAL_VARIABLES.map(|name| std::env::var(name).unwrap_or_default());
        Self::Storage(redact(&error.to_string(), &credentials))
    }
}

/// Shortens the XML in an error to its code: the rest can repeat the request with its credentials.
fn redact(message: &str, credentials: &[String]) -> String {
    let (before, body) = message.split_at(message.find('<').unwrap_or(message.len()));
    let code = body.split_once("<Code>").map_or("", |(_, rest)| rest);
    let code = code.split('<').next().unwrap_or_default();
    let mut message = format!("{before}{code}");
    for credential in credentials.iter().filter(|value| !value.is_empty()) {
        message = message.replace(credential, "…");
    }
    let printable = message.chars().filter(|c| !c.is_control());
    printable.take(MESSAGE_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_contain_no_credentials() {
        let message = "key AKIA1: 403 Forbidden: <?xml?>\n<Error><Code>SignatureDoesNotMatch</Code>\
            <CanonicalRequest>x-amz-security-token:token</CanonicalRequest></Error>";
        let redacted = redact(message, &["AKIA1".to_owned(), String::new()]);
        assert_eq!(redacted, "key …: 403 Forbidden: SignatureDoesNotMatch");
    }
}
