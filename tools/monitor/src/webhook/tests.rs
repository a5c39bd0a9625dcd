use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use rustls::ServerConfig;
use rustls::pki_types::PrivateKeyDer;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use super::*;

const LIMIT: Duration = Duration::from_secs(30);

/// A certificate authority for the test.
fn authority() -> CertifiedIssuer<'static, KeyPair> {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = KeyPair::generate().expect("a key");
    CertifiedIssuer::self_signed(params, key).expect("it signs itself")
}

/// Posts a text without a proxy, and returns the message of a failure.
async fn post_trusting(
    authorities: Vec<CertificateDer<'_>>,
    address: &Uri,
    json: &str,
) -> Result<(), String> {
    let client = client_trusting(authorities).unwrap().no_proxy().build().unwrap();
    post_with(&client, address, json, LIMIT).await.map_err(|why| why.to_string())
}

/// An HTTPS server for one request. Its certificate is for `name` and these years.
async fn server(
    issuer: &CertifiedIssuer<'static, KeyPair>,
    name: &str,
    years: [i32; 2],
) -> (Uri, tokio::task::JoinHandle<io::Result<String>>) {
    let key = KeyPair::generate().expect("a key");
    let mut params = CertificateParams::new([name.to_owned()]).expect("a name");
    [params.not_before, params.not_after] = years.map(|year| rcgen::date_time_ymd(year, 1, 1));
    let certificate = params.signed_by(&key, issuer).expect("it can be signed");
    let key = PrivateKeyDer::try_from(key.serialize_der()).expect("it is one");
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("there are some")
        .with_no_client_auth()
        .with_single_cert(vec![certificate.der().clone()], key)
        .expect("they belong together");
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
    let port = listener.local_addr().expect("it has one").port();
    let serving = tokio::spawn(async move {
        let (stream, _) = listener.accept().await?;
        let mut stream = TlsAcceptor::from(Arc::new(config)).accept(stream).await?;
        let (mut request, mut chunk) = (Vec::new(), [0; 4096]);
        while !request.ends_with(b"}") {
            let size = stream.read(&mut chunk).await?;
            assert!(size > 0, "cut off: {request:?}");
            request.extend_from_slice(&chunk[..size]);
        }
        stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await?;
        stream.shutdown().await?;
        Ok(String::from_utf8_lossy(&request).into_owned())
    });
    (format!("https://localhost:{port}/events").parse().expect("an address"), serving)
}

#[tokio::test]
async fn https_post_succeeds_with_a_valid_certificate() {
    let issuer = authority();
    let (address, serving) = server(&issuer, "localhost", [2020, 2060]).await;
    assert_eq!(
        post_trusting(vec![issuer.der().clone()], &address, "{\"kind\":\"x\"}").await,
        Ok(())
    );
    let request = serving.await.expect("it ends").expect("it was told");
    assert!(request.starts_with("POST /events HTTP/1.1\r\n"), "{request}");
    assert!(request.ends_with("{\"kind\":\"x\"}"), "{request}");
}

#[tokio::test]
async fn invalid_certificate_is_reported_with_a_remedy_and_gets_no_event() {
    let issuer = authority();
    let ours = vec![issuer.der().clone()];
    for (trusted, name, years, parts) in [
        (vec![], "localhost", [2020, 2060], ["does not trust", "update-ca-certificates"]),
        (ours.clone(), "other.example", [2020, 2060], ["other.example", "correct the address"]),
        (ours, "localhost", [2000, 2001], ["expired", "valid certificate"]),
    ] {
        let (address, serving) = server(&issuer, name, years).await;
        let why = post_trusting(trusted, &address, "{}").await;
        let why = why.expect_err("it is not who it should be");
        assert!(parts.iter().all(|part| why.contains(part)), "{why}");
        assert!(serving.await.expect("it ends").is_err(), "nothing was sent: {why}");
    }
}

#[tokio::test]
async fn https_to_a_plain_http_port_is_reported() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
    let port = listener.local_addr().expect("it has one").port();
    let serving = tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.expect("somebody comes");
        stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await.expect("it is heard");
        let _ = stream.read(&mut [0; 4096]).await;
    });
    let address = format!("https://localhost:{port}/").parse().expect("an address");
    let why = post_trusting(Vec::new(), &address, "{}").await;
    assert!(why.as_ref().is_err_and(|why| why.contains("http://")), "{why:?}");
    serving.await.expect("it ends");
}

#[tokio::test]
async fn credentials_are_sent_through_the_proxy() {
    let issuer = authority();
    let (direct, serving) = server(&issuer, "hooks.invalid", [2020, 2060]).await;
    let proxy = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
    let through = reqwest::Proxy::https(format!("http://{}", proxy.local_addr().unwrap())).unwrap();
    let forwarding = tokio::spawn(async move {
        let (mut client, _) = proxy.accept().await?;
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.push(client.read_u8().await?);
        }
        let port = direct.port_u16().expect("it has one");
        let mut server = tokio::net::TcpStream::connect(("127.0.0.1", port)).await?;
        client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
        let _ = tokio::io::copy_bidirectional(&mut client, &mut server).await;
        io::Result::Ok(String::from_utf8_lossy(&head).into_owned())
    });
    let client =
        client_trusting(vec![issuer.der().clone()]).unwrap().proxy(through).build().unwrap();
    // The example of RFC 7617.
    let address = "https://Aladdin:open%20sesame@hooks.invalid/events".parse().unwrap();
    assert_eq!(post_with(&client, &address, "{}", LIMIT).await, Ok(()));
    let request = serving.await.unwrap().unwrap();
    assert!(request.contains("authorization: Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ=="), "{request}");
    let head = forwarding.await.unwrap().unwrap();
    assert!(head.starts_with("CONNECT hooks.invalid:443 ") && !head.contains("sesame"), "{head}");
}
