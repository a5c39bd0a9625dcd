//! The requests for each cloud, and the meaning of replies. A stub takes the place of the HTTP
//! client, so these tests open no socket.

use std::pin::Pin;

use object_store::client::{HttpClient, HttpError, HttpRequest, HttpResponse, HttpService};

use super::*;

const AWS: &str = "AWS_ACCESS_KEY_ID=name\nAWS_SECRET_ACCESS_KEY=secret\nAWS_SESSION_TOKEN=token\n";
const AZURE: &str = "AZURE_STORAGE_ACCOUNT=me\nAZURE_STORAGE_SAS_TOKEN=?sv=1&sig=secret\n";
const GOOGLE: &str =
    r#"{"private_key": "", "private_key_id": "", "client_email": "", "disable_oauth": true}"#;

/// The address, the credentials and the host of each cloud.
const CLOUDS: [(&str, &str, &str); 3] = [
    ("s3://b/web", AWS, "s3.us-east-1.amazonaws.com"),
    ("az://b/web", AZURE, "me.blob.core.windows.net"),
    ("gs://b/web", GOOGLE, "storage.googleapis.com"),
];

/// Records requests, and has one reply for all.
#[derive(Clone, Debug)]
struct Stub {
    status: u16,
    body: String,
    requests: Arc<Mutex<Vec<HttpRequest>>>,
}

impl HttpService for Stub {
    fn call<'a, 'b>(
        &'a self,
        request: HttpRequest,
    ) -> Pin<Box<dyn Future<Output = Result<HttpResponse, HttpError>> + Send + 'b>>
    where
        'a: 'b,
        Self: 'b,
    {
        self.requests.lock().unwrap().push(request);
        let mut reply = HttpResponse::new(self.body.clone().into());
        *reply.status_mut() = self.status.try_into().unwrap();
        for (name, value) in [
            ("etag", "\"e\""),
            ("x-goog-generation", "7"),
            ("content-length", "1"),
            ("last-modified", "Thu, 01 Jan 2026 00:00:00 GMT"),
        ] {
            reply.headers_mut().insert(name, value.try_into().unwrap());
        }
        Box::pin(async { Ok(reply) })
    }
}

impl Stub {
    fn new(status: u16, body: &str) -> Self {
        Self { status, body: body.to_owned(), requests: Arc::default() }
    }

    fn bucket(&self, url: &str, file: &str) -> Result<Bucket, StoreError> {
        self.bucket_at(url, None, file)
    }

    fn bucket_at(
        &self,
        url: &str,
        endpoint: Option<&str>,
        file: &str,
    ) -> Result<Bucket, StoreError> {
        let credentials = Credentials::read_from(file.as_bytes()).unwrap();
        let address = Address::new(url, endpoint, None).unwrap();
        Bucket::over(
            Transport { client: HttpClient::new(self.clone()), is_synced: false },
            &address,
            Object::Record,
            &credentials,
        )
    }

    fn hosts(&self) -> Vec<String> {
        let requests = self.requests.lock().unwrap();
        requests.iter().map(|it| it.uri().host().unwrap().to_owned()).collect()
    }
}

#[tokio::test]
async fn no_set_of_lines_reaches_a_metadata_address_without_the_request() {
    let lines =
        format!("{AWS}{AZURE}AZURE_STORAGE_KEY=a2V5\ninstance_credentials=no\nAZURE_STORAGE_KEY=");
    let lines: Vec<&str> = lines.lines().collect();
    for (url, complete, host) in CLOUDS {
        let subset = |bits: usize| {
            let chosen = lines.iter().enumerate().filter(|(index, _)| bits >> index & 1 == 1);
            chosen.map(|it| *it.1).collect::<Vec<_>>().join("\n")
        };
        let files = (0..1 << lines.len()).map(subset).chain(["{}", complete].map(str::to_owned));
        let stub = Stub::new(404, "<Code>NoSuchKey</Code>");
        for file in files.filter(|it| Credentials::read_from(it.as_bytes()).is_ok()) {
            match stub.bucket(url, &file) {
                Ok(bucket) => assert_eq!(bucket.read().await, Ok(None)),
                Err(why) => assert!(matches!(why, StoreError::Denied(_)), "{why}"),
            }
        }
        let mut hosts = stub.hosts();
        hosts.dedup();
        assert_eq!(hosts, [host]);
    }
    // The stub would have seen such a request.
    let stub = Stub::new(500, "");
    stub.bucket("s3://b/web", "instance_credentials=yes").unwrap().read().await.unwrap_err();
    assert_eq!(stub.hosts(), ["169.254.169.254"]);
}

#[tokio::test]
async fn each_cloud_takes_the_identity_of_the_instance() {
    let (file, account) = ("instance_credentials=yes", "https://me.blob.core.windows.net");
    let refusal = Stub::new(200, "").bucket("az://b/web", file).unwrap_err().to_string();
    assert!(refusal.contains("--endpoint https://ACCOUNT.blob.core.windows.net"), "{refusal}");
    for (url, endpoint, host) in [
        ("az://b/web", Some(account), "me.blob.core.windows.net"),
        ("gs://b/web", None, "storage.googleapis.com"),
    ] {
        let stub = Stub::new(200, r#"{"access_token": "abc", "expires_on": "99999999999"}"#);
        stub.bucket_at(url, endpoint, file).unwrap().read().await.unwrap();
        assert_eq!(stub.hosts(), ["169.254.169.254", host]);
        assert_eq!(stub.requests.lock().unwrap()[1].headers()["authorization"], "Bearer abc");
    }
}

#[tokio::test]
async fn the_bucket_is_in_the_host_name_only_on_request() {
    for (line, url) in [
        ("", "https://s3.example.org/b/web/record"),
        ("addressing_style = virtual", "https://b.s3.example.org/web/record"),
    ] {
        let (stub, file) = (Stub::new(200, "a"), format!("{AWS}{line}"));
        let bucket = stub.bucket_at("s3://b/web", Some("https://s3.example.org"), &file);
        bucket.unwrap().read().await.unwrap();
        assert_eq!(stub.requests.lock().unwrap()[0].uri().to_string(), url);
    }
}

#[tokio::test]
async fn each_write_has_the_condition_of_its_cloud() {
    let etags = [("if-none-match", "*"), ("if-match", "\"e\"")];
    let generations = ["0", "7"].map(|it| ("x-goog-if-generation-match", it));
    for ((url, file, _), conditions) in CLOUDS.into_iter().zip([etags, etags, generations]) {
        let stub = Stub::new(200, "a");
        let bucket = stub.bucket(url, file).unwrap();
        let (_, version) = bucket.read().await.unwrap().unwrap();
        bucket.write(vec![1], None).await.unwrap();
        bucket.write(vec![2], Some(version)).await.unwrap();
        bucket.write(vec![3], Some(Version::default())).await.unwrap_err();
        let requests = stub.requests.lock().unwrap();
        assert_eq!(requests.len(), 3);
        for (request, (name, value)) in requests[1..].iter().zip(conditions) {
            assert_eq!(request.headers()[name], value, "{url}");
        }
    }
}

#[tokio::test]
async fn replies_have_their_meaning_and_show_no_secret() {
    let unavailable = |why: &str| StoreError::Unavailable(why.to_owned());
    let denied = |why: &str| StoreError::Denied(why.to_owned());
    for (status, code, expected) in [
        (409, "ConditionalRequestConflict", StoreError::Conflict),
        (412, "", StoreError::Conflict),
        (403, "SignatureDoesNotMatch", denied("403 Forbidden SignatureDoesNotMatch")),
        (400, "ExpiredToken", denied("400 Bad Request ExpiredToken")),
        (401, "sig=secret", denied("401 Unauthorized")),
        (404, "NoSuchBucket", unavailable("the bucket does not exist: create it")),
        (307, "Moved", unavailable("307 Temporary Redirect Moved: wrong region or endpoint")),
        (404, "", unavailable("404 Not Found")),
        (409, "BlobImmutableDueToPolicy", unavailable("409 Conflict BlobImmutableDueToPolicy")),
        (412, "LeaseIdMissing", unavailable("412 Precondition Failed LeaseIdMissing")),
        (
            403,
            "RequestTimeTooSkewed",
            unavailable("403 Forbidden RequestTimeTooSkewed: correct the clock of this host"),
        ),
        (429, "", StoreError::Throttled),
        (503, "SlowDown", StoreError::Throttled),
        (501, "NotImplemented", StoreError::NoConditions),
        (500, &"a".repeat(MAX_RECORD), StoreError::TooLarge),
        (200, &"a".repeat(MAX_RECORD), StoreError::TooLarge),
    ] {
        for (url, file, _) in CLOUDS {
            let stub = Stub::new(status, &format!("<Code>{code}</Code><Request>sig=secret"));
            let bucket = stub.bucket(url, file).unwrap();
            assert_eq!(bucket.read().await, Err(expected.clone()), "{url}");
            assert_eq!(bucket.write(vec![1], None).await, Err(expected.clone()), "{url}");
            assert_eq!(stub.hosts().len(), 2, "a request was repeated");
        }
    }
}

#[tokio::test]
async fn only_a_refusal_discards_the_client_with_its_token() {
    for (status, is_kept) in [(401, false), (500, true)] {
        let bucket = Stub::new(status, "").bucket("gs://b/web", GOOGLE).unwrap();
        let first = bucket.store().unwrap();
        bucket.read().await.unwrap_err();
        assert_eq!(Arc::ptr_eq(&first, &bucket.store().unwrap()), is_kept);
    }
}

#[test]
fn a_place_in_the_file_is_never_ignored() {
    let stub = Stub::new(200, "");
    for (url, file, remedy) in [
        ("s3://b/c", format!("{AWS}AWS_ENDPOINT_URL=http://nas"), "--endpoint"),
        ("s3://b/c", format!("{AWS}region = eu-west-1"), "--region"),
        ("gs://b/c", GOOGLE.replace('{', r#"{"gcs_base_url": "http://nas", "#), "--endpoint"),
        ("az://b/c", AZURE.replace("=me", "=nas/"), "AZURE_STORAGE_ACCOUNT"),
    ] {
        let refusal = stub.bucket(url, &file).unwrap_err().to_string();
        assert!(refusal.contains(remedy), "{refusal}");
    }
    stub.bucket("s3://b/c", &format!("{AWS}region = us-east-1\noutput = json")).unwrap();
}
