//! The HTTP client below `object_store`.
//!
//! The default one follows redirects to any address, reads replies of any size, and reports whole
//! error pages, which may repeat a token of the request. It also takes a missing bucket for a
//! missing object.

use std::pin::Pin;

use http_body_util::{BodyExt, LengthLimitError, Limited};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use reqwest::header::SERVER;
use reqwest::{NoProxy, Proxy, StatusCode};

use super::http_client;
use crate::Address;
use crate::credentials::Credentials;
use crate::register::{MAX_RECORD, StoreError};

/// Stores that lose confirmed writes with their power, by the start of their header `Server`.
const UNSYNCED: [&str; 2] = ["SeaweedFS", "MinIO"];

#[derive(Clone, Debug)]
pub(super) struct Transport {
    pub(super) client: HttpClient,
    /// The operator vouches for a store of [`UNSYNCED`].
    pub(super) is_synced: bool,
}

impl Transport {
    pub(super) fn new(address: &Address, credentials: &Credentials) -> Result<Self, StoreError> {
        let mut builder = http_client(address.endpoint.as_deref().unwrap_or("https:"));
        // Metadata addresses use plain HTTP, so their tokens never pass the proxy.
        if let Some(url) = credentials.get("https_proxy") {
            let invalid = |_| StoreError::Denied("HTTPS_PROXY in their file is no URL".to_owned());
            let exceptions = credentials.get("no_proxy").and_then(NoProxy::from_string);
            builder = builder.proxy(Proxy::https(url).map_err(invalid)?.no_proxy(exceptions));
        }
        let is_synced = credentials.get("assume_synced").is_some_and(|it| it == "yes");
        Ok(Self { client: HttpClient::new(builder.build()?), is_synced })
    }

    async fn send(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let failed = |why| HttpError::new(HttpErrorKind::Unknown, why);
        let (head, body) = self.client.execute(request).await?.into_parts();
        let server = head.headers.get(SERVER).and_then(|it| it.to_str().ok()).unwrap_or_default();
        if let Some(name) =
            UNSYNCED.into_iter().find(|it| !self.is_synced && server.starts_with(it))
        {
            return Err(failed(StoreError::Unsynced(name)));
        }
        let body = match Limited::new(body, MAX_RECORD).collect().await {
            Ok(body) => body.to_bytes(),
            Err(why) if why.is::<LengthLimitError>() => return Err(failed(StoreError::TooLarge)),
            Err(why) => return Err(HttpError::new_boxed(HttpErrorKind::Interrupted, why)),
        };
        if head.status.is_success() {
            return Ok(HttpResponse::from_parts(head, body.into()));
        }
        check(head.status, code(&String::from_utf8_lossy(&body))).map_err(failed)?;
        Ok(HttpResponse::from_parts(head, String::new().into()))
    }
}

/// The code in an error page. All three clouds use this XML element.
fn code(page: &str) -> &str {
    let code = page.split_once("<Code>").and_then(|(_, rest)| rest.split_once("</Code>"));
    code.map(|it| it.0).filter(|it| it.chars().all(char::is_alphanumeric)).unwrap_or_default()
}

/// Lets the replies pass that mean a missing object or a conflict. The status alone does not show
/// that: a proxy without a route also replies 404, and Azure replies 409 for an immutable object.
fn check(status: StatusCode, code: &str) -> Result<(), StoreError> {
    let reply = || format!("{status} {code}").trim_end().to_owned();
    match (status.as_u16(), code) {
        (404, "NoSuchBucket" | "ContainerNotFound") => {
            Err(StoreError::Unavailable("the bucket does not exist: create it".to_owned()))
        }
        (404, "NoSuchKey" | "BlobNotFound")
        | (409, "ConditionalRequestConflict" | "OperationAborted" | "BlobAlreadyExists")
        | (412, "PreconditionFailed" | "ConditionNotMet" | "") => Ok(()),
        (429, _) | (_, "SlowDown") => Err(StoreError::Throttled),
        (501, _) => Err(StoreError::NoConditions),
        (_, "RequestTimeTooSkewed") => {
            Err(StoreError::Unavailable(format!("{}: correct the clock of this host", reply())))
        }
        (401 | 403, _) | (_, "ExpiredToken" | "InvalidToken") => Err(StoreError::Denied(reply())),
        (300..=399, _) | (_, "AuthorizationHeaderMalformed") => {
            Err(StoreError::Unavailable(format!("{}: wrong region or endpoint", reply())))
        }
        _ => Err(StoreError::Unavailable(reply())),
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

impl HttpService for Transport {
    // This is the signature that the macro `async_trait` generates.
    fn call<'a, 'b>(
        &'a self,
        request: HttpRequest,
    ) -> Pin<Box<dyn Future<Output = Result<HttpResponse, HttpError>> + Send + 'b>>
    where
        'a: 'b,
        Self: 'b,
    {
        Box::pin(self.send(request))
    }
}
