//! The blocks of `docs/guides/recipes.md`, as they stand there, against `golden/recipes.txt`.

use std::sync::Arc;

use crate::message::Templates;
use crate::notify::Parts;
use crate::notify::testing::*;

fn blocks(language: &str) -> impl Iterator<Item = &str> {
    let page = include_str!("../../../../docs/guides/recipes.md");
    page.split("```").filter_map(move |block| block.strip_prefix(language)?.strip_prefix('\n'))
}

#[tokio::test]
async fn every_recipe_sends_what_is_recorded_and_keeps_a_storm_short() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path().to_str().unwrap();
    let file = format!("{here}/brief.tmpl");
    std::fs::write(&file, blocks("gotemplate").collect::<String>()).unwrap();
    let parts = Parts { templates: Arc::new(Templates::load(&[file]).unwrap()), ..parts() };
    let mut recorded = String::new();
    for block in blocks("yaml") {
        let (name, keys) = block.strip_prefix("- name: ").unwrap().split_once("\n  ").unwrap();
        std::fs::write(format!("{here}/{name}.token"), "TOKEN").unwrap();
        let server = Server::start([Reply::json(200, "{}")]);
        let (before, url) = keys.split_once("https://").unwrap();
        let config = format!("{before}{}{}", server.url("/"), url.split_once('/').unwrap().1);
        let config = config.replace("/etc/tocsin", here);
        assert_eq!(warnings(&config), "", "{name}");
        let notifier = notifier_of(&parts, "", &config);
        for batch in [firing(), resolved(), storm()] {
            send(&notifier, &batch).await.unwrap();
        }
        let seen = server.seen();
        recorded += &format!("# {name}\n{}{}\n", seen[0].dump(), seen[1].body);
        if config.contains("payload") {
            let json = seen[2].json();
            let places = ["/message", "/text", "/text/content", "/content/text"];
            let text = places.iter().find_map(|at| json.pointer(at)?.as_str()).unwrap();
            assert!(text.len() <= 2048 && text.contains("<ü> \"🔥\" & more_\n"), "{text}");
            assert!(text.ends_with("\n(cut) more of DiskFull, HostDown"), "{text}");
        }
    }
    expect_test::expect_file!["../golden/recipes.txt"].assert_eq(&recorded);
}
