//! The stats listener: CSV by position, the page, health of the balancer itself, metrics.

use std::time::Duration;

use crate::harness::*;

#[test]
fn csv_has_haproxys_columns_and_counts() {
    let fake = Fake::new(|_| ok("0123456789"));
    let lb = Lb::over(&[&fake]);
    (0..5).for_each(|_| assert_eq!(lb.get("/").status, 200));
    eventually("all are counted", || (lb.field("n1", "hrsp_2xx") == "5").then_some(()));
    let reply = lb.page("/stats;csv");
    let rows: Vec<Vec<&str>> = reply.body.lines().map(|l| l.split(',').collect()).collect();
    assert_eq!(rows[0][..5], ["# pxname", "svname", "qcur", "qmax", "scur"]);
    assert!(rows.iter().all(|r| r.len() == rows[0].len() && r.last() == Some(&"")));
    let names: Vec<_> = rows[1..].iter().map(|r| (r[0], r[1], r[32])).collect();
    assert_eq!(
        names,
        [
            ("alertmanager_frontend", "FRONTEND", "0"),
            ("alertmanager_backend", "n1", "2"),
            ("alertmanager_backend", "BACKEND", "1"),
            ("stats", "FRONTEND", "0"),
        ]
    );
    assert_eq!((rows[1][7], rows[1][48], rows[1][40]), ("5", "5", "5"));
    assert_eq!((rows[2][7], rows[2][40], rows[2][67], rows[2][68]), ("5", "5", "2", "3"));
    assert_eq!((rows[3][6], rows[3][17], rows[3][19]), ("300", "UP", "1"));
    assert_eq!(rows[2][103], "-");
    assert!(rows[1][9].parse::<u64>().unwrap() >= 5 * 40);
    assert_eq!(rows[1][8], rows[2][8]);
}

#[test]
fn the_page_and_its_neighbours_answer() {
    let fake = Fake::new(|_| ok("x"));
    let lb = Lb::over(&[&fake]);
    let page = lb.page("/stats");
    assert_eq!((page.status, page.value("refresh")), (200, Some("30")));
    assert!(page.body.contains("1 of 1 nodes up") || page.body.contains("0 of 1 nodes up"));
    assert!(page.value("content-security-policy").unwrap().contains("default-src 'none'"));
    assert_eq!(lb.page("/stats;norefresh").value("refresh"), None);
    assert_eq!(lb.page("/").value("location"), Some("./stats"));
    assert_eq!(lb.page("/nothing").status, 404);
    assert_eq!(lb.page("/-/healthy").status, 200);
    assert_eq!(lb.page("/-/ready").status, 200);
    let head = RawClient::to(lb.stats).ask("HEAD /stats HTTP/1.1\r\nHost: t\r\n\r\n");
    assert_eq!((head.status, head.body.as_str()), (200, ""));
    assert!(lb.page("/stats?scope=nothing").body.contains("0 of 0"));
    let style = page.body.split("href=\"").nth(1).unwrap().split('"').next().unwrap();
    assert_eq!(lb.page(&style[1..]).value("content-type"), Some("text/css; charset=utf-8"));
}

#[test]
fn hostile_names_do_not_become_markup() {
    let fake = Fake::new(|_| answer(200, "x"));
    let page = Lb::over(&[&fake]).page("/stats;norefresh?scope=%22%3E%3Cscript%3E").body;

    assert!(page.contains("&#60;script") && !page.contains("<script>"), "{page}");
}

#[test]
fn one_failed_request_is_shown_below_the_verdict() {
    let fake = Fake::new(|seen| answer(if seen.line().contains("/bad") { 500 } else { 200 }, "x"));
    let lb = Lb::over(&[&fake]);
    eventually("the server is up", || (lb.field("n1", "status") == "UP").then_some(()));
    let is = |class: &str, text: &str| {
        let line = format!("<p class=\"servers {class}\">1 of 1 nodes up, {text}");
        let page = lb.page("/stats").body;
        page.split_once("found.</p>")?.1.trim_start().starts_with(&line).then_some(())
    };
    eventually("it is known to be no alert node", || {
        is("up", "0 failed requests in the last 5 minutes")
    });
    assert_eq!(lb.get("/bad").status, 500);
    (0..50).for_each(|_| assert_eq!(lb.get("/").status, 200));
    eventually("it is told", || is("warn", "1 failed request in the last 5 minutes"));
}

#[test]
fn a_dead_node_claims_nothing() {
    let fakes = [3, 2, 2].map(|members| {
        let fake = Fake::new(|_| ok("x"));
        *fake.check_header.lock().unwrap() = format!(
            "Tocsin-Cluster: live={members} known=3\r\nTocsin-Node: version=1 config=ff members={members}\r\n"
        );
        fake
    });
    let mut config = config(&fakes.each_ref().map(|fake| fake.address));
    config.backends[0].check.interval = Duration::from_millis(200);
    let lb = Lb::start(config);
    let page_with = |path: &str, text: &str| {
        eventually(text, || Some(lb.page(path).body).filter(|page| page.contains(text)))
    };
    let page = page_with("/stats", "members differs: 3 for n1; 2 for n2 and n3.");
    assert_eq!(page.matches("members differs").count(), 1);
    page_with("/stats", "3 of 3 live");
    fakes[0].kill();
    let page = page_with("/stats", "2 of 3 nodes up: n1 has been down for ");
    assert!(!page.contains("3 of 3 live") && !page.contains("members differs"), "{page}");
    // To hide it does not make all well.
    let page = page_with("/stats;up", "2 of 3 nodes up: n1 has been down for ");
    assert!(!page.contains(">n1</") && page.contains(">n2</"), "{page}");
}

#[test]
fn metrics_have_the_exporters_names() {
    let fake = Fake::new(|_| ok("x"));
    let lb = Lb::over(&[&fake]);
    assert_eq!(lb.get("/").status, 200);
    // It is counted once it is answered.
    let counted = |text: &String| text.contains("server=\"n1\",code=\"2xx\"} 1\n");
    let text = eventually("it is counted", || Some(lb.page("/metrics").body).filter(counted));
    for line in [
        "haproxy_frontend_http_requests_total{proxy=\"alertmanager_frontend\"} 1",
        "haproxy_server_http_responses_total{proxy=\"alertmanager_backend\",server=\"n1\",code=\"2xx\"} 1",
        "haproxy_server_status{proxy=\"alertmanager_backend\",server=\"n1\",state=\"UP\"} 1",
        "haproxy_backend_active_servers{proxy=\"alertmanager_backend\"} 1",
        "# TYPE haproxy_server_sessions_total counter",
    ] {
        assert!(text.lines().any(|l| l == line), "{line} not in\n{text}");
    }
}

#[test]
fn an_answer_that_goes_on_is_no_slow_one() {
    let fake = Fake::new(|_| Act::Stall(b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nx".into()));
    let lb = Lb::over(&[&fake]);
    let mut talk = lb.connect();
    talk.send("GET /events HTTP/1.1\r\nHost: t\r\n\r\n");
    assert_eq!(talk.reply(true).status, 200);
    std::thread::sleep(Duration::from_millis(100));
    drop(fake);
    let sum = |text: &str, time: &str| -> Option<f64> {
        let name = format!("tocsin_lb_{time}_duration_seconds_sum{{");
        text.lines().find(|l| l.starts_with(&name))?.rsplit_once(' ')?.1.parse().ok()
    };
    let (response, all) = eventually("it is counted", || {
        let text = lb.page("/metrics").body;
        Some((sum(&text, "response")?, sum(&text, "request")?)).filter(|(a, b)| a.min(*b) > 0.0)
    });
    assert!(response <= all - 0.1, "{response} {all}");
}

#[test]
fn links_and_redirects_are_relative_to_the_requested_path() {
    let fake = Fake::new(|_| ok("x"));
    let mut config = config(&[fake.address]);
    config.stats.as_mut().unwrap().alias = vec!["/a/b/c?stats".to_owned()];
    let lb = Lb::start(config);

    for (target, root) in [("/stats", "./"), ("/stats/", "../"), ("/a/b/c?stats", "../../")] {
        let page = lb.page(&format!("{target};change")).body;
        assert!(!page.contains("=\"/"), "{page}");
        assert!(page.contains(&format!("href=\"{root}metrics\"")), "{page}");
        assert!(page.contains(&format!("action=\"{root}stats\"")), "{page}");

        let reply = lb.tell(&format!("POST {target}"), "", "action=drain");
        assert_eq!(reply.value("location").unwrap(), format!("{root}stats;st=DENY"));
    }
}
