//! The client of `cluster-witness serve`: `GET` and conditional `PUT` of `/NAME/OBJECT`.

use reqwest::header::{ETAG, IF_MATCH, IF_NONE_MATCH};
use reqwest::{Client, Response, StatusCode};

use super::{EMPTY_PAGE, Object, cause, http_client, one_line};
use crate::Address;
use crate::register::{MAX_RECORD, StoreError, Version};

#[derive(Debug)]
pub(super) struct Server {
    client: Client,
    url: String,
}

impl From<reqwest::Error> for StoreError {
    fn from(error: reqwest::Error) -> Self {
        Self::Unavailable(one_line(&cause(&error).to_string()))
    }
}

async fn content(mut response: Response) -> Result<Vec<u8>, StoreError> {
    let mut content = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        if content.len() + chunk.len() > MAX_RECORD {
            return Err(StoreError::TooLarge);
        }
        content.extend_from_slice(&chunk);
    }
    Ok(content)
}

async fn failure(response: Response) -> StoreError {
    let status = response.status();
    let words = content(response).await.unwrap_or_default();
    match status {
        StatusCode::PRECONDITION_FAILED => StoreError::Conflict,
        StatusCode::FORBIDDEN => StoreError::Foreign,
        _ => StoreError::Unavailable(one_line(&format!(
            "{status}: {}",
            String::from_utf8_lossy(&words)
        ))),
    }
}

impl Server {
    pub(super) fn new(address: &Address, object: Object) -> Result<Self, StoreError> {
        let client = http_client(&address.url).build()?;
        Ok(Self { client, url: format!("{address}/{}", object.name()) })
    }

    pub(super) async fn read(&self) -> Result<Option<(Vec<u8>, Version)>, StoreError> {
        let response = self.client.get(&self.url).send().await?;
        let etag = response.headers().get(ETAG).and_then(|it| it.to_str().ok()).map(str::to_owned);
        match response.status() {
            StatusCode::NOT_FOUND => {
                if content(response).await? == EMPTY_PAGE.as_bytes() {
                    Ok(None)
                } else {
                    Err(StoreError::Unavailable("404 Not Found, and not from a witness".to_owned()))
                }
            }
            StatusCode::OK => {
                Ok(Some((content(response).await?, Version { etag, generation: None })))
            }
            _ => Err(failure(response).await),
        }
    }

    pub(super) async fn write(
        &self,
        content: Vec<u8>,
        replaces: Option<Version>,
    ) -> Result<(), StoreError> {
        let request = self.client.put(&self.url).body(content);
        let request = match replaces.map(|it| it.etag) {
            None => request.header(IF_NONE_MATCH, "*"),
            Some(Some(etag)) => request.header(IF_MATCH, etag),
            Some(None) => return Err(StoreError::Unavailable("it sends no ETag".to_owned())),
        };
        let response = request.send().await?;
        let is_written = response.status() == StatusCode::NO_CONTENT;
        if is_written { Ok(()) } else { Err(failure(response).await) }
    }
}
