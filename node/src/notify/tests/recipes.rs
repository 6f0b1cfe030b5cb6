//! The blocks of `docs/guides/recipes.md`, as they stand there, against `golden/recipes.txt`.

use crate::message::time_of_day;
use crate::notify::testing::*;

fn blocks(language: &str) -> impl Iterator<Item = &str> {
    let page = include_str!("../../../../docs/guides/recipes.md");
    page.split("```").filter_map(move |block| block.strip_prefix(language)?.strip_prefix('\n'))
}

#[tokio::test]
async fn every_recipe_sends_what_is_recorded_and_keeps_a_storm_short() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path().to_str().unwrap();
    let mut recorded = String::new();
    for block in blocks("yaml") {
        let (name, keys) = block.strip_prefix("- name: ").unwrap().split_once("\n  ").unwrap();
        std::fs::write(format!("{here}/{name}.token"), "TOKEN").unwrap();
        let server = Server::start([Reply::json(200, "{}")]);
        let (before, url) = keys.split_once("https://").unwrap();
        let config = format!("{before}{}{}", server.url("/"), url.split_once('/').unwrap().1);
        let config = config.replace("/etc/tocsin", here);
        assert_eq!(warnings(&config), "", "{name}");
        let notifier = notifier(&config);
        for batch in [firing(), resolved(), storm()] {
            send(&notifier, &batch).await.unwrap();
        }
        let seen = server.seen();
        recorded += &format!("# {name}\n{}{}\n", seen[0].dump(), seen[1].body);
        if config.contains("payload") {
            let json = seen[2].json();
            let places = ["/message", "/text", "/text/content", "/content/text"];
            let text = places.iter().find_map(|at| json.pointer(at)?.as_str()).unwrap();
            assert!(text.len() <= 2048 && text.contains("<ü> \"🔥\" & more_"), "{text}");
            assert!(text.contains("alertname: DiskFull, HostDown"), "{text}");
        }
    }

    // Times are in the zone of the machine.
    let zone = jiff::tz::TimeZone::system();
    for (time, name) in [("10:00", "START"), ("10:04", "END")] {
        let at = format!("2024-05-01T{time}:00Z").parse().unwrap();
        recorded = recorded.replace(&time_of_day(at, NOW.parse().unwrap(), &zone), name);
    }
    expect_test::expect_file!["../golden/recipes.txt"].assert_eq(&recorded);
}
