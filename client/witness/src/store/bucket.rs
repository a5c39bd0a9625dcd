//! The client of S3, Azure Blob and Google Cloud Storage.

use std::sync::{Arc, Mutex};

use object_store::aws::AmazonS3Builder;
use object_store::azure::{AzureConfigKey, MicrosoftAzureBuilder};
use object_store::client::HttpConnector;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::path::Path;
use object_store::{Error, GetOptions, ObjectStore, PutMode, RetryConfig, UpdateVersion};

use super::google::GoogleInstance;
use super::transport::Transport;
use super::{Object, cause, one_line};
use crate::credentials::{Credentials, SERVICE_ACCOUNT};
use crate::register::{MAX_RECORD, StoreError, Version};
use crate::{Address, Kind};

pub(super) struct Bucket {
    /// The client, unless the store has refused its credentials.
    store: Mutex<Option<Arc<dyn ObjectStore>>>,
    http: Transport,
    address: Address,
    path: Path,
    credentials: Credentials,
}

impl std::fmt::Debug for Bucket {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        to.debug_struct("Bucket").field("path", &self.path).finish_non_exhaustive()
    }
}

/// The session repeats a request, after a new read.
fn no_retry() -> RetryConfig {
    RetryConfig { max_retries: 0, ..RetryConfig::default() }
}

fn s3(
    address: &Address,
    credentials: &Credentials,
    http: impl HttpConnector,
) -> Result<Box<dyn ObjectStore>, Error> {
    let mut builder = AmazonS3Builder::new()
        .with_bucket_name(&address.authority)
        .with_http_connector(http)
        .with_retry(no_retry());
    let is_virtual = credentials.named("addressing_style").any(|it| it == "virtual");
    builder = builder.with_virtual_hosted_style_request(is_virtual);
    let host = if is_virtual { format!("://{}.", address.authority) } else { "://".to_owned() };
    let endpoint = address.endpoint.as_ref().map(|it| it.replacen("://", &host, 1));
    type Setter = fn(AmazonS3Builder, String) -> AmazonS3Builder;
    let settings: [(Option<&str>, Setter); 5] = [
        (endpoint.as_deref(), AmazonS3Builder::with_endpoint),
        (address.region.as_deref(), AmazonS3Builder::with_region),
        (credentials.get("aws_access_key_id"), AmazonS3Builder::with_access_key_id),
        (credentials.get("aws_secret_access_key"), AmazonS3Builder::with_secret_access_key),
        (credentials.get("aws_session_token"), AmazonS3Builder::with_token),
    ];
    for (value, set) in settings {
        if let Some(value) = value {
            builder = set(builder, value.to_owned());
        }
    }
    Ok(Box::new(builder.build()?))
}

/// The storage account: that of the file, or else that of an endpoint `https://ACCOUNT.blob.…`.
fn azure_account<'a>(address: &'a Address, credentials: &'a Credentials) -> Option<&'a str> {
    let of_endpoint =
        || Some(address.endpoint.as_ref()?.split_once("://")?.1.split_once(".blob.")?.0);
    credentials.get("azure_storage_account").or_else(of_endpoint)
}

fn azure(
    address: &Address,
    credentials: &Credentials,
    http: impl HttpConnector,
) -> Result<Box<dyn ObjectStore>, Error> {
    let mut builder = MicrosoftAzureBuilder::new()
        .with_container_name(&address.authority)
        .with_http_connector(http)
        .with_retry(no_retry());
    for (value, key) in [
        (address.endpoint.as_deref(), AzureConfigKey::Endpoint),
        (azure_account(address, credentials), AzureConfigKey::AccountName),
        (credentials.get("azure_storage_key"), AzureConfigKey::AccessKey),
        (credentials.get("azure_storage_sas_token"), AzureConfigKey::SasKey),
    ] {
        if let Some(value) = value {
            builder = builder.with_config(key, value);
        }
    }
    Ok(Box::new(builder.build()?))
}

fn google(
    address: &Address,
    credentials: &Credentials,
    http: &(impl HttpConnector + Clone),
) -> Result<Box<dyn ObjectStore>, Error> {
    let mut builder = GoogleCloudStorageBuilder::new()
        .with_bucket_name(&address.authority)
        .with_http_connector(http.clone())
        .with_retry(no_retry());
    if let Some(endpoint) = &address.endpoint {
        builder = builder.with_base_url(endpoint);
    }
    if let Some(key) = credentials.get(SERVICE_ACCOUNT) {
        builder = builder.with_service_account_key(key);
    } else {
        builder = builder.with_credentials(Arc::new(GoogleInstance::new(http)?));
    }
    Ok(Box::new(builder.build()?))
}

/// Checks that the file has a secret. Without one, `object_store` would ask a metadata address.
fn check(kind: Kind, credentials: &Credentials) -> Result<(), StoreError> {
    let has = |name| credentials.get(name).is_some();
    let (is_complete, needed) = match kind {
        Kind::Azure => (
            has("azure_storage_key") || has("azure_storage_sas_token"),
            "AZURE_STORAGE_KEY or AZURE_STORAGE_SAS_TOKEN",
        ),
        Kind::Google => (has(SERVICE_ACCOUNT), "the JSON key of a service account"),
        Kind::S3 | Kind::Server => (
            has("aws_access_key_id") && has("aws_secret_access_key"),
            "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
        ),
    };
    if is_complete || credentials.are_of_the_instance() {
        return Ok(());
    }
    Err(StoreError::Denied(format!("their file needs {needed}, or instance_credentials=yes")))
}

/// Checks the lines that decide where requests go. Other tools obey an endpoint in this file, so
/// ignoring it would send requests to a cloud that the operator has not meant.
fn check_place(address: &Address, credentials: &Credentials) -> Result<(), StoreError> {
    let region =
        (address.kind == Kind::S3).then(|| address.region.as_deref().unwrap_or("us-east-1"));
    let differs =
        |name, own| credentials.named(name).any(|it| Some(it.trim_end_matches('/')) != own);
    let account = azure_account(address, credentials);
    let is_account = |it: &str| it.bytes().all(|it| it.is_ascii_alphanumeric());
    Err(StoreError::Denied(String::from(if differs("endpoint", address.endpoint.as_deref()) {
        "their file has an endpoint that the witness lacks: give it with --endpoint"
    } else if region.is_some() && differs("region", region) {
        "their file has a region that the witness lacks: give it with --region"
    } else if address.kind == Kind::Azure && !account.is_some_and(is_account) {
        "their file needs AZURE_STORAGE_ACCOUNT, with letters and digits, or the witness needs \
         --endpoint https://ACCOUNT.blob.core.windows.net"
    } else {
        return Ok(());
    })))
}

fn failure(error: &Error, credentials: &Credentials) -> StoreError {
    if matches!(error, Error::AlreadyExists { .. } | Error::Precondition { .. }) {
        return StoreError::Conflict;
    }
    let (cause, line) = (cause(error), |reason: &str| one_line(&credentials.hide(reason)));
    match cause.downcast_ref() {
        Some(StoreError::Denied(reason)) => StoreError::Denied(line(reason)),
        Some(
            why @ (StoreError::TooLarge
            | StoreError::Throttled
            | StoreError::NoConditions
            | StoreError::Unsynced(_)),
        ) => why.clone(),
        _ => StoreError::Unavailable(line(&cause.to_string())),
    }
}

impl Bucket {
    pub(super) fn new(
        address: &Address,
        object: Object,
        credentials: &Credentials,
    ) -> Result<Self, StoreError> {
        Self::over(Transport::new(address, credentials)?, address, object, credentials)
    }

    fn over(
        http: Transport,
        address: &Address,
        object: Object,
        credentials: &Credentials,
    ) -> Result<Self, StoreError> {
        check(address.kind, credentials)?;
        check_place(address, credentials)?;
        let path = Path::from(format!("{}/{}", address.path, object.name()));
        let (address, credentials) = (address.clone(), credentials.clone());
        let bucket = Self { store: Mutex::default(), http, address, path, credentials };
        bucket.store()?;
        Ok(bucket)
    }

    fn store(&self) -> Result<Arc<dyn ObjectStore>, StoreError> {
        let Self { address, credentials, .. } = self;
        let mut kept = self.store.lock().expect("no holder has panicked");
        if let Some(store) = &*kept {
            return Ok(Arc::clone(store));
        }
        let store = match address.kind {
            Kind::Azure => azure(address, credentials, self.http.clone()),
            Kind::Google => google(address, credentials, &self.http),
            Kind::S3 | Kind::Server => s3(address, credentials, self.http.clone()),
        };
        let invalid = |why: Error| one_line(&credentials.hide(&cause(&why).to_string()));
        let store =
            store.map_err(|why| StoreError::Denied(format!("invalid: {}", invalid(why))))?;
        Ok(Arc::clone(kept.insert(store.into())))
    }

    /// Converts an error. After a refusal it drops the client, which keeps its token for up to an
    /// hour, also one that it has signed while the clock was wrong.
    fn on_error(&self, error: &Error) -> StoreError {
        let failure = failure(error, &self.credentials);
        if matches!(failure, StoreError::Denied(_)) {
            *self.store.lock().expect("no holder has panicked") = None;
        }
        failure
    }

    pub(super) async fn read(&self) -> Result<Option<(Vec<u8>, Version)>, StoreError> {
        let failed = |why| self.on_error(&why);
        let found = match self.store()?.get_opts(&self.path, GetOptions::default()).await {
            Err(Error::NotFound { .. }) => return Ok(None),
            other => other.map_err(failed)?,
        };
        if !usize::try_from(found.meta.size).is_ok_and(|size| size <= MAX_RECORD) {
            return Err(StoreError::TooLarge);
        }
        let version =
            Version { etag: found.meta.e_tag.clone(), generation: found.meta.version.clone() };
        Ok(Some((found.bytes().await.map_err(failed)?.to_vec(), version)))
    }

    pub(super) async fn write(
        &self,
        content: Vec<u8>,
        replaces: Option<Version>,
    ) -> Result<(), StoreError> {
        let mode = replaces.map_or(PutMode::Create, |Version { etag, generation }| {
            PutMode::Update(UpdateVersion { e_tag: etag, version: generation })
        });
        let written = self.store()?.put_opts(&self.path, content.into(), mode.into()).await;
        written.map(drop).map_err(|why| self.on_error(&why))
    }
}

#[cfg(test)]
mod tests;
