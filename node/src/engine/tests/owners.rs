//! History names the owners and mutes of each outage, and none of another outage.

use std::collections::BTreeSet;

use tocsin_core::alert::AlertInput;
use tocsin_core::label::Fingerprint;
use tocsin_core::outages::Period;
use tocsin_core::ownership::AckRequest;
use tocsin_core::silence::ACKNOWLEDGEMENT_LENGTH;
use tocsin_core::time;

use super::random::Random;
use super::world::{TestNode, World, at, epoch, hms, input};
use crate::access::Actor;
use crate::engine::{ApiVersion, OutageView};

const CONFIG: &str = "
route: {receiver: hook, group_by: [alertname], group_wait: 30s, group_interval: 1m}
receivers: [{name: hook, webhook_configs: [url: URL/a]}]
inhibit_rules: [{source_matchers: [severity=critical], target_matchers: [severity=warning]}]
";
const ALERT: &str = "Down/a warning";
const INHIBITOR: &str = "Power/a critical";

/// The test acts at most once in each step.
const STEP_SECONDS: u64 = 10;
/// Whatever lasts for this many steps is seen by a flush.
const STEPS_WITH_A_FLUSH: usize = 7;

fn fingerprint() -> Fingerprint {
    input(ALERT, epoch()).labels.fingerprint()
}

/// One node, and what the test has done to the alert.
struct Scene {
    world: World,
    node: TestNode,
    /// When the alert and its inhibitor began to fire, while they do.
    alert_start: Option<jiff::Timestamp>,
    inhibitor_start: Option<jiff::Timestamp>,
    silence: Option<Box<str>>,
}

impl Scene {
    async fn new() -> Self {
        let world = World::new().await;
        world.configure(CONFIG);
        let node = world.node().await;

        Self { world, node, alert_start: None, inhibitor_start: None, silence: None }
    }

    async fn wait(&self, seconds: u64) {
        self.world.run(&[&self.node], hms(0, 0, seconds)).await;
    }

    /// Fires an alert that has no `start`, and resolves any other. Returns the new start.
    async fn toggle(&self, alert: &str, start: Option<jiff::Timestamp>) -> Option<jiff::Timestamp> {
        let now = self.node.handle.now();
        let post = match start {
            None => input(alert, now),
            Some(start) => AlertInput { ends_at: Some(now), ..input(alert, start) },
        };

        self.node.handle.post_alerts(ApiVersion::V2, vec![post]).await;
        start.is_none().then_some(now)
    }

    async fn toggle_alert(&mut self) {
        self.alert_start = self.toggle(ALERT, self.alert_start).await;
    }

    async fn toggle_inhibitor(&mut self) {
        self.inhibitor_start = self.toggle(INHIBITOR, self.inhibitor_start).await;
    }

    async fn toggle_silence(&mut self, seconds: u64) {
        match self.silence.take().filter(|id| self.is_active(id)) {
            Some(id) => _ = self.node.handle.expire_silence(&id).await.unwrap(),
            None => self.silence = Some(self.node.silence("Down", hms(0, 0, seconds)).await),
        }
    }

    fn is_active(&self, silence: &str) -> bool {
        self.node.handle.silence(silence).is_some_and(|one| self.node.handle.now() < one.ends_at)
    }

    async fn take(&self, by: &str) {
        let request = AckRequest {
            by: by.to_owned(),
            reason: String::new(),
            ends_at: time::add(self.node.handle.now(), ACKNOWLEDGEMENT_LENGTH),
            take_over: true,
            token: String::new(),
        };
        self.node.handle.acknowledge(&Actor::node(), vec![fingerprint()], &request).await;
    }

    async fn withdraw(&self) {
        let handle = &self.node.handle;
        handle.withdraw(&Actor::node(), &handle.acknowledged()).await.unwrap();
    }

    /// All that mutes the alert now. The first entry is the one that a flush records.
    fn mutes(&self) -> Vec<String> {
        let owners = self.node.handle.acknowledged();
        let is_silenced = self.silence.as_ref().is_some_and(|id| self.is_active(id));

        let mut mutes = Vec::from_iter(self.inhibitor_start.map(|_| "inhibited".to_owned()));
        mutes.extend(owners.iter().map(|one| one.silence.created_by.to_string()));
        mutes.extend(is_silenced.then(|| "silenced".to_owned()));
        mutes
    }

    /// The alert's outages, the earliest first.
    fn outages(&self) -> Vec<OutageView> {
        let handle = &self.node.handle;
        let period = Period { from: epoch(), to: handle.now() };
        let found = handle.outages(period, &[], "", |_, _| true);

        let views = found.outages.iter().rev().filter_map(|one| handle.describe_outage(one));
        views.filter(|view| view.name == "Down").collect()
    }

    fn timeline(&self) -> Vec<String> {
        let stored = self.node.handle.timelines_of(fingerprint()).remove(0);
        let lines = stored.timeline.lines("hook");

        lines.map(|line| format!("{} {line}", line.at.strftime("%T"))).collect()
    }
}

fn owners_and_mutes(outage: &OutageView) -> BTreeSet<&String> {
    outage.acknowledged_by.iter().chain(&outage.mutes).collect()
}

/// What was true during one step.
struct Step {
    is_firing: bool,
    mutes: Vec<String>,
    /// Who took the alert in this step. History learns that without a flush.
    taken_by: Option<String>,
}

async fn play(scene: &mut Scene, seed: u64) -> Vec<Step> {
    let mut random = Random(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1);
    let mut steps = Vec::new();

    for _ in 0..40 {
        let mut taken_by = None;
        match random.below(10) {
            0..=2 => scene.toggle_alert().await,
            3 | 4 => scene.toggle_inhibitor().await,
            5 | 6 => {
                let seconds = STEP_SECONDS * (1 + random.below(40).unsigned_abs());
                scene.toggle_silence(seconds).await;
            }
            7 | 8 => {
                let name = format!("owner {}", random.below(3));
                let is_new = !scene.mutes().contains(&name);
                scene.take(&name).await;
                taken_by = (is_new && scene.alert_start.is_some()).then_some(name);
            }
            _ => scene.withdraw().await,
        }

        // After the longest pause, the acknowledgement of a resolved alert has ended by itself.
        let pause = [1, 1, 2, 4, 8, 8, 16, 100][usize::try_from(random.below(8)).unwrap()];
        for _ in 0..pause {
            let (is_firing, mutes) = (scene.alert_start.is_some(), scene.mutes());
            steps.push(Step { is_firing, mutes, taken_by: taken_by.take() });
            scene.wait(STEP_SECONDS).await;
        }
    }
    steps
}

/// Returns how many owners and mutes History had to name.
async fn check_seed(seed: u64) -> usize {
    let mut scene = Scene::new().await;
    let steps = play(&mut scene, seed).await;
    let step_at = |at| usize::try_from(time::since(at, epoch()).as_secs() / STEP_SECONDS).unwrap();
    let mut checked = 0;

    // An incomplete outage is what the history keeps of several early ones.
    for outage in scene.outages().iter().filter(|outage| !outage.incomplete) {
        let during = &steps[step_at(outage.starts_at)..outage.ends_at.map_or(steps.len(), step_at)];
        let possible = BTreeSet::from_iter(during.iter().flat_map(|step| &step.mutes));

        let flushed = during.windows(STEPS_WITH_A_FLUSH).filter_map(|steps| {
            let mute = steps[0].mutes.first();
            mute.filter(|_| steps.iter().all(|step| step.is_firing && step.mutes.first() == mute))
        });
        let taken = during.iter().filter_map(|step| step.taken_by.as_ref());
        let certain = BTreeSet::from_iter(flushed.chain(taken));

        let shown = owners_and_mutes(outage);
        assert!(
            certain.is_subset(&shown) && shown.is_subset(&possible),
            "seed {seed}: the outage of {} shows {shown:?}, but had {possible:?}, of which a \
             flush has seen {certain:?}: {:#?}",
            outage.starts_at,
            scene.timeline()
        );
        checked += certain.len();
    }

    scene.node.kill().await;
    checked
}

async fn check_seeds(count: u64) {
    let mut checked = 0;
    for seed in 0..count {
        checked += check_seed(seed).await;
    }

    assert!(checked as u64 >= 2 * count, "only {checked} owners and mutes were compared");
}

#[tokio::test(start_paused = true)]
async fn random_outages_show_their_own_owners_and_mutes() {
    check_seeds(20).await;
}

#[tokio::test(start_paused = true)]
async fn random_outages_show_their_own_owners_and_mutes_level_2() {
    check_seeds(1000).await;
}

/// Just after the 15 minutes, only the next outage's post ends the acknowledgement. Senders date the
/// start a little before their post, and vmalert by minutes.
#[tokio::test(start_paused = true)]
async fn an_acknowledgement_that_ends_by_itself_is_no_part_of_the_next_outage() {
    for (pause, backdated_by) in [(20 * 60, 0), (15 * 60 + 5, 1), (16 * 60, 300)] {
        let mut scene = Scene::new().await;
        scene.toggle_alert().await;
        scene.wait(60).await;
        scene.take("bob").await;
        scene.wait(61).await;
        scene.toggle_alert().await;
        scene.wait(pause).await;

        let start = time::sub(scene.node.handle.now(), hms(0, 0, backdated_by));
        scene.node.handle.post_alerts(ApiVersion::V2, vec![input(ALERT, start)]).await;
        scene.wait(60).await;

        let timeline = scene.timeline();
        let last_events = timeline[timeline.len() - 3..].iter().map(|line| &line[9..]);
        let expected = ["no longer acknowledged", "fired again", "notified hook by webhook"];
        assert_eq!(Vec::from_iter(last_events), expected, "{timeline:#?}");
        scene.node.kill().await;
    }
}

/// No flush sees these mutes in the second outage, because they end within its `group_wait`.
#[tokio::test(start_paused = true)]
async fn a_mute_that_ends_after_an_outage_has_begun_stays_on_that_outage() {
    for mute in ["silenced", "inhibited"] {
        let mut scene = Scene::new().await;
        let toggle_mute = async |scene: &mut Scene| match mute {
            "silenced" => scene.toggle_silence(3600).await,
            _ => scene.toggle_inhibitor().await,
        };

        toggle_mute(&mut scene).await;
        for seconds in [120, 300, 10] {
            scene.toggle_alert().await;
            scene.wait(seconds).await;
        }
        toggle_mute(&mut scene).await;
        scene.wait(120).await;

        let mutes = Vec::from_iter(scene.outages().into_iter().map(|outage| outage.mutes));
        assert_eq!(mutes, [[mute], [mute]], "{:#?}", scene.timeline());
        scene.node.kill().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_outage_does_not_name_the_inhibitor_of_the_previous_one() {
    let mut scene = Scene::new().await;
    scene.toggle_inhibitor().await;
    for seconds in [120, 300] {
        scene.toggle_alert().await;
        scene.wait(seconds).await;
    }

    scene.toggle_inhibitor().await;
    scene.node.fire(&["Network/a critical"]).await;
    scene.wait(60).await;
    scene.toggle_alert().await;
    scene.wait(60).await;

    let timeline = scene.timeline();
    let second_outage = timeline.iter().skip_while(|line| !line.contains("fired again"));
    let second_outage = Vec::from_iter(second_outage.cloned()).join("\n");
    assert!(second_outage.contains("Network") && !second_outage.contains("Power"), "{timeline:#?}");
}

#[tokio::test(start_paused = true)]
async fn a_withdrawal_announces_the_flush_that_notifies_again() {
    let mut scene = Scene::new().await;
    scene.toggle_alert().await;
    scene.wait(60).await;
    scene.take("bob").await;
    scene.wait(60).await;
    assert_eq!(scene.world.heard(), ["30 /a: firing Down/a"]);

    scene.withdraw().await;
    let upcoming = scene.node.handle.upcoming(&[fingerprint()]);
    assert_eq!(Vec::from_iter(upcoming.iter().map(|one| one.at)), [at(150)]);

    scene.wait(60).await;
    assert_eq!(scene.world.heard(), ["150 /a: firing Down/a"]);
    assert_eq!(scene.node.handle.upcoming(&[fingerprint()]), []);
}
