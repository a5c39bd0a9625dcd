//! The status and the exit statuses are true while services or managers are down.

mod long;

use super::with_site;

#[test]
#[ignore = "root"]
fn all_views_have_the_codes_of_the_problems() {
    with_site(|site| {
        site.add("");
        site.ok(1, "cluster service show www | grep 'resources .*ip:192.168.10.101'");
        site.ok(0, "clusvcadm -l && clusvcadm -s www");
        let codes = |line: &str| {
            let json: serde_json::Value =
                serde_json::from_str(&site.lab.run(1, line).stdout).unwrap();
            let problems = json["problems"].as_array().unwrap_or_else(|| panic!("{line}: {json}"));
            problems.iter().map(|it| it["code"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
        };
        site.until(1, "cluster status | grep '^PROBLEM no service may start on iscsi1'");
        let expected = ["stop_unfinished", "no_service_runs"];
        for line in ["cluster status --json", "cman_tool top --json", "clustat --json"] {
            assert_eq!(codes(line), expected, "{line}");
        }
        site.ok(1, "clustat 2>&1 >/dev/null | grep '^clustat: no service may start on iscsi1: '");
        let monitor = "timeout 50 cluster-monitor >/dev/null 2>&1 & until curl -s -m 5 \
                       http://127.0.0.1:9664/metrics | grep '^clusterd_problem.*stop_unfinished'; \
                       do sleep 0.2; done; curl -s http://127.0.0.1:9664/status.json; kill $!";
        let shown = site.ok(1, monitor);
        assert!(shown.contains("severity=\"critical\",name=\"iscsi1\"} 1"), "{shown}");
        assert!(shown.contains("\"code\":\"stop_unfinished\""), "{shown}");
    });
}
