//! A loss of the store's power: a copy of its disk image, without the cache of the kernel.

mod long {
    use std::path::Path;
    use std::process::{Command, Stdio};

    use tempfile::tempdir;
    use witness::register::{Register, StoreError};
    use witness::store::Object;

    use crate::contract::{key, record};
    use crate::programs::{Place, Running, is_isolated, program, shell};

    const KEYS: &str = "AWS_ACCESS_KEY_ID=web-key\nAWS_SECRET_ACCESS_KEY=right-secret\n";

    const CURL: &str = "curl -fs --noproxy '*' -m 20 --retry 90 --retry-delay 1 --retry-all-errors";

    /// Mounts an image on `/mnt`, starts a store there, and runs the command that waits for it.
    fn boot(image: &Path, server: &str, ready: &str) -> Running {
        assert!(shell(&format!("mount -o loop {} /mnt", image.display())));
        let mut command = Command::new("env");
        command.args(server.split_whitespace()).current_dir("/mnt");
        let server = Running(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap());
        assert!(shell(ready), "{ready}");
        server
    }

    /// Whether the last confirmed write is in the store after a loss of power. `check` runs first.
    async fn keeps_a_write(server: &str, ready: &str, place: &Place, check: impl Fn()) -> bool {
        let directory = tempdir().unwrap();
        let [image, copy] = ["image", "copy"].map(|it| directory.path().join(it));
        assert!(shell(&format!("truncate -s 2G {0} && mkfs.ext4 -q {0}", image.display())));
        let running = boot(&image, server, ready);
        check();
        let (store, first) = (place.store(Object::Record), record(1, None, &key("secret"), None));
        store.write(first.clone(), None).await.unwrap();
        assert!(shell("sync -f /mnt"));
        let second = record(2, Some(&first), &key("secret"), None);
        store.write(second.clone(), store.read().await.unwrap().map(|it| it.1)).await.unwrap();
        drop(running);
        let (from, to) = (image.display(), copy.display());
        assert!(shell(&format!("cp --sparse=always {from} {to} && umount /mnt")));
        let _running = boot(&copy, server, ready);
        let found = place.store(Object::Record).read().await;
        println!("after the loss of power: {found:?}");
        found.is_ok_and(|it| it.is_some_and(|it| it.0 == second))
    }

    /// Checks that a store is refused, and that it deserves that. Returns the place that overrides
    /// the refusal to `check`.
    async fn is_refused(name: &'static str, server: &str, ready: &str, check: impl Fn(&Place)) {
        let (url, endpoint) = ("s3://witness/web".to_owned(), "http://127.0.0.1:8333".to_owned());
        let refused =
            Place { url, endpoint: Some(endpoint), credentials: KEYS.to_owned(), authority: None };
        let forced = Place { credentials: format!("{KEYS}ASSUME_SYNCED=yes"), ..refused.clone() };
        let check = || {
            let message = refused.test(&[]).unwrap_err();
            let cause = StoreError::Unsynced(name).to_string();
            assert!(message.contains(&cause) && message.contains("witness serve"), "{message}");
            check(&forced);
        };
        assert!(!keeps_a_write(server, ready, &forced, check).await);
    }

    #[tokio::test]
    #[ignore = "root"]
    async fn the_server_keeps_its_record() {
        if !is_isolated(&["curl", "mkfs.ext4"]) {
            return;
        }
        let server = format!("{} serve records", program().get_program().display());
        let ready = format!("{} http://127.0.0.1:5406/", CURL.replace("-fs", "-s"));
        let place = Place { url: "http://127.0.0.1/web".to_owned(), ..Place::default() };
        assert!(keeps_a_write(&server, &ready, &place, || drop(place.test(&[]).unwrap())).await);
    }

    #[tokio::test]
    #[ignore = "root"]
    async fn seaweedfs_loses_a_write_and_is_refused() {
        if !is_isolated(&["weed", "curl", "mkfs.ext4"]) {
            return;
        }
        // The server creates sockets with fixed names in /tmp.
        assert!(shell("mount -t tmpfs none /tmp && command -v weed"), "weed is below /tmp");
        let server = "AWS_ACCESS_KEY_ID=web-key AWS_SECRET_ACCESS_KEY=right-secret weed server \
                      -dir=. -ip=127.0.0.1 -master.telemetry=false -volume.max=30 \
                      -master.volumeSizeLimitMB=8 -s3";
        let ready = format!("{CURL} -d ready -X PUT http://127.0.0.1:8888/buckets/witness/ready");
        let ready = format!("{ready} && {} http://127.0.0.1:8333/", CURL.replace("-fs", "-s"));
        is_refused("SeaweedFS", server, &ready, |_| {}).await;
    }

    #[tokio::test]
    #[ignore = "root"]
    async fn minio_loses_a_write_and_is_refused() {
        if !is_isolated(&["minio", "curl", "mkfs.ext4"]) {
            return;
        }
        let server = "HOME=/mnt MINIO_ROOT_USER=web-key MINIO_ROOT_PASSWORD=right-secret \
                      MINIO_UPDATE=off MINIO_BROWSER=off minio server data \
                      --address 127.0.0.1:8333";
        let signed = "--aws-sigv4 aws:amz:us-east-1:s3 -u web-key:right-secret \
                      -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' http://127.0.0.1:8333";
        let ready = format!(
            "{CURL} {signed}/ && {{ test -d /mnt/data/witness || {CURL} -X PUT {signed}/witness; }}"
        );
        // This release also replaces a missing object.
        is_refused("MinIO", server, &ready, |it| drop(it.test(&[]).unwrap_err())).await;
    }
}
