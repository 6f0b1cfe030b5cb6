//! The posts that real senders have made for one outage, with their default timers.
//!
//! Our models of these programs have been wrong before, so `senders.json` has what they really sent.
//! Its times are seconds since the first post. Only the links were shortened.

use std::collections::BTreeMap;

use serde::Deserialize;
use tocsin_core::alert::AlertInput;
use tocsin_core::label::Labels;
use tocsin_core::sender::Sender;

use super::world::{World, at, hms};
use crate::engine::ApiVersion;

const CONFIG: &str = "
route: {receiver: pager, group_by: [alertname]}
receivers: [{name: pager, webhook_configs: [url: URL/a]}]
";

#[derive(Deserialize)]
struct Recording {
    name: String,
    user_agent: String,
    link: String,
    labels: BTreeMap<String, String>,
    annotations: BTreeMap<String, String>,
    posts: Vec<Post>,
}

#[derive(Deserialize)]
struct Post {
    sent_at: i64,
    starts_at: i64,
    ends_at: Option<i64>,
}

impl Recording {
    fn all() -> Vec<Self> {
        serde_json::from_str(include_str!("../../../tests/golden/senders.json")).unwrap()
    }

    fn input(&self, post: &Post, offset: i64) -> AlertInput {
        let labels = self.labels.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let annotations = self.annotations.iter().map(|(name, text)| (name.as_str(), &**text));

        AlertInput {
            labels: Labels::new(labels.chain([("alertname", "Down")])),
            annotations: Labels::new(annotations),
            starts_at: Some(at(offset + post.starts_at)),
            ends_at: post.ends_at.map(|end| at(offset + end)),
            generator_url: self.link.as_str().into(),
            sender: Sender::of(&self.user_agent),
            ..AlertInput::default()
        }
    }

    /// Replays some of the posts from second 600 on, and returns what the receiver has heard.
    async fn replay(&self, arrives: impl Fn(&Post) -> bool) -> Vec<String> {
        const OFFSET: i64 = 600;

        let world = World::new().await;
        world.configure(CONFIG);
        let node = world.node().await;
        let mut now = 0;

        for post in self.posts.iter().filter(|post| arrives(post)) {
            let wait = u64::try_from(OFFSET + post.sent_at - now).unwrap();
            world.run(&[&node], hms(0, 0, wait)).await;
            now = OFFSET + post.sent_at;

            node.handle.post_alerts(ApiVersion::V2, vec![self.input(post, OFFSET)]).await;
        }

        world.run(&[&node], hms(0, 20, 0)).await;
        world.sink.take().iter().map(super::receiver::Heard::text).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn an_outage_pages_once_and_is_resolved_once() {
    for recording in Recording::all() {
        let heard = recording.replay(|_| true).await;

        assert_eq!(heard, ["firing Down", "resolved Down!"], "{}", recording.name);
    }
}

/// Grafana gives a resolution no start of its own, so that says nothing about an outage.
#[tokio::test(start_paused = true)]
async fn an_outage_whose_firing_posts_are_lost_pages_unless_the_sender_is_grafana() {
    for recording in Recording::all() {
        let is_resolution = |post: &Post| post.ends_at.is_some_and(|end| end <= post.sent_at);
        let heard = recording.replay(is_resolution).await;

        let is_grafana = recording.name.starts_with("Grafana");
        let expected = if is_grafana { &[][..] } else { &["firing Down", "resolved Down!"] };
        assert_eq!(heard, expected, "{}", recording.name);
    }
}
