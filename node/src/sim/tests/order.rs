//! Scripted scenarios for the order of deliveries.

use super::scripts::{delivered, firing, post, receiver};
use super::seconds;
use crate::sim::scenario::{Alert, Behaviour, MINUTE, Ms, SECOND, Scenario};
use crate::sim::trace::Request;

/// Adds an alert that is due two seconds after that second, and returns its index.
fn add_alert(scenario: &mut Scenario, second: Ms) -> usize {
    let alert = scenario.alerts.len();
    scenario.alerts.push(Alert { name: "Page", team: "web" });
    scenario.posts.push(post(second, alert..alert + 1, seconds(second, 3_600)));
    alert
}

fn arrival(requests: &[Request], alert: usize) -> Ms {
    requests.iter().find(|request| request.firing.contains(&alert)).unwrap().at
}

#[test]
fn new_alerts_overtake_catch_ups_under_a_rate_limit() {
    let downtimes = [Behaviour::Unavailable, Behaviour::ServerError(502)];
    for (nodes, downtime) in [1, 3].into_iter().flat_map(|nodes| downtimes.map(|how| (nodes, how)))
    {
        let mut scenario = firing(nodes, 40, 5 * MINUTE);
        scenario.posts.push(post(25, 0..40, seconds(20, 25)));
        scenario.faults = vec![
            receiver(downtime, seconds(0, 30)),
            receiver(Behaviour::Throttle, seconds(30, 120)),
        ];
        let pages = [40, 45, 50, 55, 60].map(|second| (add_alert(&mut scenario, second), second));

        let requests = delivered(scenario);
        let delays = pages.map(|(alert, second)| arrival(&requests, alert) - (second + 2) * SECOND);
        assert!(
            delays.iter().all(|delay| *delay < 3 * SECOND),
            "{nodes}, {downtime:?}: {delays:?}"
        );
        assert!(requests.len() > 70, "{nodes}, {downtime:?}: {} messages", requests.len());
    }
}

#[test]
fn a_storm_of_new_alerts_does_not_stop_resends() {
    let mut scenario = firing(1, 1, 10 * SECOND);
    scenario.config.routes[0].repeat_interval = 10 * SECOND;
    scenario.faults = vec![receiver(Behaviour::Throttle, seconds(0, 120))];
    for _ in 0..100 {
        add_alert(&mut scenario, 25);
    }

    let requests = delivered(scenario);
    let repeats = requests.iter().filter(|request| request.firing == [0]);
    assert!(repeats.filter(|request| seconds(32, 45).contains(&request.at)).count() > 0);
}

#[test]
fn a_route_gets_a_slot_while_the_requests_of_another_route_hang_in_all_slots() {
    let mut scenario = firing(1, 70, 5 * MINUTE);
    scenario.config.routes[0].team = Some("db");
    scenario.config.routes.extend_from_within(..);
    scenario.config.routes[1].team = Some("web");
    scenario.faults = vec![receiver(Behaviour::Hang, seconds(0, 25))];
    let page = add_alert(&mut scenario, 30);

    assert!(seconds(32, 33).contains(&arrival(&delivered(scenario), page)));
}

#[test]
fn a_maintenance_page_delays_an_alert_by_half_a_minute_at_most() {
    let mut scenario = firing(1, 1, 5 * MINUTE);
    scenario.faults = vec![receiver(Behaviour::Maintenance, seconds(0, 25))];

    assert!(seconds(52, 53).contains(&arrival(&delivered(scenario), 0)));
}
