//! The identity of a virtual machine in Google's cloud.
//!
//! `object_store` prefers the login of `gcloud` in the home directory. A test by an operator would
//! then prove another identity than the one that the service has.

use std::pin::Pin;
use std::sync::Arc;

use http_body_util::BodyExt;
use object_store::client::{HttpClient, HttpConnector, HttpRequest, HttpRequestBody};
use object_store::gcp::GcpCredential;
use object_store::{ClientOptions, CredentialProvider, Error};
use reqwest::header::HeaderValue;
use serde::Deserialize;

/// The metadata server of the machine, by its address: a name server may be lost with a site.
const TOKEN_URL: &str =
    "http://169.254.169.254/computeMetadata/v1/instance/service-accounts/default/token";

#[derive(Debug)]
pub(super) struct GoogleInstance(HttpClient);

#[derive(Deserialize)]
struct Token {
    access_token: String,
}

impl GoogleInstance {
    pub(super) fn new(http: &impl HttpConnector) -> Result<Self, Error> {
        http.connect(&ClientOptions::new()).map(Self)
    }

    /// Asks for the token. The metadata server keeps it until it expires.
    async fn token(&self) -> Result<String, Box<dyn std::error::Error + Send + Sync>> {
        let mut request = HttpRequest::new(HttpRequestBody::empty());
        *request.uri_mut() = TOKEN_URL.parse()?;
        request.headers_mut().insert("metadata-flavor", HeaderValue::from_static("Google"));
        let body = self.0.execute(request).await?.into_body().collect().await?.to_bytes();
        // An error of the parser could repeat a part of the token.
        let token = serde_json::from_slice::<Token>(&body).ok().map(|it| it.access_token);
        let token = token.filter(|it| it.bytes().all(|it| it.is_ascii_graphic()));
        Ok(token.ok_or("the metadata server has sent no token")?)
    }
}

impl CredentialProvider for GoogleInstance {
    type Credential = GcpCredential;

    // This is the signature that the macro `async_trait` generates.
    fn get_credential<'a, 'b>(
        &'a self,
    ) -> Pin<Box<dyn Future<Output = Result<Arc<GcpCredential>, Error>> + Send + 'b>>
    where
        'a: 'b,
        Self: 'b,
    {
        Box::pin(async {
            let token = self.token().await;
            let bearer = token.map_err(|source| Error::Generic { store: "GCS", source })?;
            Ok(Arc::new(GcpCredential { bearer }))
        })
    }
}
