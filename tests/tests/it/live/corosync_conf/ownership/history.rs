//! Files and settings that change several times, while nodes stop and return.

mod long {
    use std::fs;

    use super::super::{RELOAD, RELOADED, changed, three};

    #[test]
    fn a_reload_follows_a_symbolic_link_that_has_changed() {
        let Some(mut cluster) = three(0) else { return };
        let old = cluster.text(0);
        let [new, last] = [900, 800].map(|token| changed(&old, token));
        let links = [0, 1, 2].map(|host| cluster.file(host).to_owned());
        let link = |name: &str, text: &str| {
            for link in &links {
                fs::write(link.with_file_name(name), text).expect("the directory is ours");
                fs::remove_file(link).expect("the directory is ours");
                std::os::unix::fs::symlink(name, link).expect("the directory is ours");
            }
        };
        link("v1.conf", &old);
        cluster.lab.start_all();
        link("v2.conf", &new);
        assert_eq!(cluster.reports_unused(0), [true; 2]);
        assert_eq!(cluster.output(0, RELOAD), RELOADED);
        cluster.all_use(&new, 900);
        // Like `sed -i`, this replaces the link by a file.
        fs::remove_file(&links[0]).expect("the directory is ours");
        cluster.edit(0, &last);
        assert_eq!(cluster.output(0, RELOAD), RELOADED);
        cluster.all_use(&last, 800);
        assert!(links[1].is_symlink());
        assert_eq!(fs::read_to_string(links[1].with_file_name("v1.conf")).ok(), Some(old));
    }
}
