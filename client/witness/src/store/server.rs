//! The client of `cluster-witness serve`: `GET` and conditional `PUT` of `/NAME/OBJECT`.

use std::sync::Mutex;

use reqwest::header::{ETAG, IF_MATCH, IF_NONE_MATCH};
use reqwest::{Client, Response, StatusCode};
use ring::rand::{SystemRandom, generate};

use super::receipt::{NONCE, Receipt, SIGNATURE};
use super::{EMPTY_PAGE, Object, cause, http_client, one_line};
use crate::register::{MAX_RECORD, StoreError, Version};
use crate::{Address, seal};

#[derive(Debug)]
pub(super) struct Server {
    client: Client,
    url: String,
    name: String,
    object: Object,
    /// The key that has signed the last reply.
    key: Mutex<Option<String>>,
}

fn new_nonce() -> String {
    let random = generate(&SystemRandom::new()).expect("the kernel has random numbers");
    u128::from_le_bytes(random.expose()).to_string()
}

fn header(response: &Response, name: &str) -> Option<String> {
    response.headers().get(name).and_then(|it| it.to_str().ok()).map(str::to_owned)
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
        let (url, name) = (format!("{address}/{}", object.name()), address.path.clone());
        Ok(Self { client, url, name, object, key: Mutex::default() })
    }

    pub(super) fn key(&self) -> Option<String> {
        self.key.lock().expect("no holder has panicked").clone()
    }

    fn receipt<'a>(&'a self, nonce: &'a str, is_write: bool) -> Receipt<'a> {
        Receipt { nonce, name: &self.name, object: self.object, is_write }
    }

    /// Checks that the server which a content names has signed the reply.
    fn check(
        &self,
        receipt: Receipt<'_>,
        content: &[u8],
        signature: Option<&str>,
    ) -> Result<(), StoreError> {
        let key = signature.and_then(|it| seal::signer(it, &receipt.message(content)));
        if seal::server_of(content).is_some_and(|it| Some(it.as_str()) != key) {
            let why = "the reply lacks the signature of the server that has the record";
            return Err(StoreError::Unavailable(why.to_owned()));
        }
        *self.key.lock().expect("no holder has panicked") = key.map(str::to_owned);
        Ok(())
    }

    pub(super) async fn read(&self) -> Result<Option<(Vec<u8>, Version)>, StoreError> {
        let nonce = new_nonce();
        let response = self.client.get(&self.url).header(NONCE, &nonce).send().await?;
        let (etag, signature) = (header(&response, ETAG.as_str()), header(&response, SIGNATURE));
        let check =
            |text: &[u8]| self.check(self.receipt(&nonce, false), text, signature.as_deref());
        match response.status() {
            StatusCode::NOT_FOUND => {
                if content(response).await? == EMPTY_PAGE.as_bytes() {
                    check(&[]).map(|()| None)
                } else {
                    Err(StoreError::Unavailable("404 Not Found, and not from a witness".to_owned()))
                }
            }
            StatusCode::OK => {
                let text = content(response).await?;
                check(&text).map(|()| Some((text, Version { etag, generation: None })))
            }
            _ => Err(failure(response).await),
        }
    }

    pub(super) async fn write(
        &self,
        content: Vec<u8>,
        replaces: Option<Version>,
    ) -> Result<(), StoreError> {
        let nonce = new_nonce();
        let request = self.client.put(&self.url).header(NONCE, &nonce).body(content.clone());
        let request = match replaces.map(|it| it.etag) {
            None => request.header(IF_NONE_MATCH, "*"),
            Some(Some(etag)) => request.header(IF_MATCH, etag),
            Some(None) => return Err(StoreError::Unavailable("it sends no ETag".to_owned())),
        };
        let response = request.send().await?;
        if response.status() != StatusCode::NO_CONTENT {
            return Err(failure(response).await);
        }
        self.check(self.receipt(&nonce, true), &content, header(&response, SIGNATURE).as_deref())
    }
}
