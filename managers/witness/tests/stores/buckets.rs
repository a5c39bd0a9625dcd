//! The contract on SeaweedFS and Azurite, which `tests/stores` installs, and request routing.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::{sync, thread};

use crate::programs::Place;

/// Starts a server with one reply. Returns its address, and the requests that it gets.
fn responder(reply: String) -> (String, sync::mpsc::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, (sender, requests)) = (listener.local_addr().unwrap(), sync::mpsc::channel());
    thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            let mut request = [0; 8192];
            let size = client.read(&mut request).unwrap();
            let _ = sender.send(String::from_utf8_lossy(&request[..size]).into_owned());
            write!(client, "HTTP/1.1 {reply}\r\nContent-Length: 0\r\n\r\n").unwrap();
        }
    });
    (address.to_string(), requests)
}

#[test]
fn requests_follow_no_redirect_and_use_only_the_proxy_of_the_file() {
    let (other, requests) = responder("502 Bad Gateway".to_owned());
    let (store, _) = responder(format!("307 Temporary Redirect\r\nLocation: http://{other}/"));
    let bucket = |scheme: &str| Place {
        url: "s3://witness/web".to_owned(),
        endpoint: Some(format!("{scheme}://{store}")),
        credentials: format!(
            "AWS_ACCESS_KEY_ID=a\nAWS_SECRET_ACCESS_KEY=b\nHTTPS_PROXY=http://me:secret@{other}"
        ),
        authority: None,
    };
    for place in [bucket("http"), Place { url: format!("http://{store}/web"), ..Place::default() }]
    {
        assert!(place.test(&[]).unwrap_err().contains("307 Temporary Redirect"));
    }
    assert!(requests.try_recv().is_err());
    assert!(!bucket("https").test(&[]).unwrap_err().contains("secret"));
    assert!(requests.try_recv().unwrap().starts_with(&format!("CONNECT {store} ")));
}

#[test]
fn the_404_of_a_proxy_is_no_empty_witness() {
    let (proxy, requests) = responder("404 Not Found".to_owned());
    let server = Place { url: format!("http://{proxy}/web"), ..Place::default() };
    assert!(server.test(&[]).unwrap_err().contains("not from a witness"));
    assert!(requests.try_iter().all(|it| it.starts_with("GET ")));
}

mod long {
    use std::fs;
    use std::path::Path;
    use std::process::{Command, Stdio};

    use base64::Engine;
    use base64::engine::general_purpose::STANDARD as BASE64;
    use ring::hmac;
    use tempfile::tempdir;
    use witness::register::{Register, StoreError};
    use witness::store::Object;

    use crate::contract;
    use crate::programs::{Place, Running, is_isolated, shell};

    /// `web` has only the rights that the manual lists.
    const IDENTITIES: &str = r#"{"identities": [
        {"name": "web", "credentials": [{"accessKey": "web-key", "secretKey": "right-secret"}],
         "actions": ["Read:witness", "Write:witness", "Read:missing"]},
        {"name": "anonymous", "actions": ["Read:open", "Write:open"]}]}"#;

    fn start(directory: &Path, command: &str) -> Running {
        let mut process = Command::new("env");
        process.args(command.split_whitespace()).current_dir(directory);
        Running(process.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap())
    }

    /// Sends a request, as soon as the server accepts it.
    fn curl(arguments: &str) {
        let options = "-fs --noproxy '*' -m 20 --retry 90 --retry-delay 1 --retry-all-errors";
        assert!(shell(&format!("curl {options} {arguments}")), "{arguments}");
    }

    fn place(url: &str, server: &str, credentials: &str) -> Place {
        let (url, credentials) = (url.to_owned(), credentials.to_owned());
        Place { url, endpoint: Some(format!("http://{server}")), credentials, authority: None }
    }

    /// Checks what only buckets have. `wrong` has other credentials, which contain this secret.
    async fn check_refusals(right: &Place, wrong: &Place, secret: &str) {
        let store = wrong.store(Object::Record);
        assert!(matches!(store.read().await, Err(StoreError::Denied(_))));
        assert!(matches!(store.write(vec![1], None).await, Err(StoreError::Denied(_))));
        let message = wrong.test(&[]).unwrap_err();
        assert!(message.contains("refuses the credentials") && !message.contains(secret));
        let missing = Place { url: right.url.replace("witness", "missing"), ..right.clone() };
        let message = missing.store(Object::Record).read().await.unwrap_err().to_string();
        assert_eq!(message, "the bucket does not exist: create it");
    }

    #[tokio::test]
    #[ignore = "root"]
    async fn seaweedfs_keeps_the_contract_while_it_has_power() {
        if !is_isolated(&["weed", "curl", "openssl"]) {
            return;
        }
        // The server creates sockets with fixed names in /tmp.
        assert!(shell("mount -t tmpfs none /tmp && command -v weed"), "weed is below /tmp");
        let directory = tempdir().unwrap();
        let path = directory.path().display();
        fs::write(directory.path().join("identities"), IDENTITIES).unwrap();
        let request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
        assert!(shell(&format!(
            "cd {path} && {request} -subj /CN=ca -keyout ca.key -out ca.pem && {request} \
             -subj /CN=s3 -keyout s3.key -out s3.pem -CA ca.pem -CAkey ca.key \
             -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE"
        )));
        let command = "weed server -dir=. -ip=127.0.0.1 -master.telemetry=false -volume.max=30 \
                       -master.volumeSizeLimitMB=8 -s3 -s3.config=identities -s3.port.https=8443 \
                       -s3.cert.file=s3.pem -s3.key.file=s3.key";
        let _server = start(directory.path(), command);
        for bucket in ["witness", "open"] {
            curl(&format!("-X POST http://127.0.0.1:8888/buckets/{bucket}/"));
        }
        curl("-X PUT -d ready http://127.0.0.1:8333/open/ready");

        let keys =
            "AWS_ACCESS_KEY_ID=web-key\nAWS_SECRET_ACCESS_KEY=right-secret\nASSUME_SYNCED=yes\n";
        let right = place("s3://witness/a/web", "127.0.0.1:8333", keys);
        contract::check(&right).await;
        let wrong = Place { credentials: keys.replace("right", "wrong"), ..right.clone() };
        check_refusals(&right, &wrong, "wrong-secret").await;

        let careless = place("s3://open/web", &contract::careless_proxy("127.0.0.1:8333"), keys);
        assert!(careless.test(&[]).unwrap_err().contains("it accepted several writes"));

        let secure = Place { endpoint: Some("https://127.0.0.1:8443".to_owned()), ..right };
        assert!(secure.test(&[]).unwrap_err().contains("certificate"));
        Place { authority: Some(format!("{path}/ca.pem")), ..secure }.test(&[]).unwrap();
    }

    #[tokio::test]
    #[ignore = "root"]
    async fn azurite_keeps_the_contract() {
        if !is_isolated(&["azurite-blob", "curl"]) {
            return;
        }
        let (directory, key) = (tempdir().unwrap(), BASE64.encode("right"));
        let options = "--disableTelemetry --skipApiVersionCheck --silent";
        let command = format!("AZURITE_ACCOUNTS=web:{key} azurite-blob {options}");
        let _server = start(directory.path(), &command);
        let signed = "web\nrwc\nb\nco\n\n2999-01-01T00:00:00Z\n\n\n2020-12-06\n\n";
        let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, b"right"), signed.as_bytes());
        let signature = BASE64.encode(signature).replace('+', "%2B").replace('=', "%3D");
        let sas =
            format!("sv=2020-12-06&ss=b&srt=co&sp=rwc&se=2999-01-01T00:00:00Z&sig={signature}");
        curl(&format!("-X PUT 'http://127.0.0.1:10000/web/witness?restype=container&{sas}'"));

        let place = |name: &str, server: &str, line: &str| {
            let credentials = format!("AZURE_STORAGE_ACCOUNT=web\nAZURE_STORAGE_{line}\n");
            place(&format!("az://witness/{name}"), &format!("{server}/web"), &credentials)
        };
        let (server, sas) = ("127.0.0.1:10000", format!("SAS_TOKEN={sas}"));
        let right = place("key", server, &format!("KEY={key}"));
        contract::check(&right).await;
        contract::check(&place("sas", server, &sas)).await;
        check_refusals(&right, &place("key", server, "KEY=d3Jvbmch"), "d3Jvbmch").await;
        check_refusals(&right, &place("sas", server, &sas.replace("2999", "2998")), "sig=").await;

        let careless = place("proxy", &contract::careless_proxy(server), &sas);
        assert!(careless.test(&[]).unwrap_err().contains("it accepted several writes"));
    }
}
