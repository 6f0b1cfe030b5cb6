//! Turns, waits and scopes, without an engine.

use super::*;

const NEWS: Class = Class::Due(Urgency::News);
const LIVE: Shape = Shape { scope: Scope::Live, firing: 1 };
const EVERYTHING: Shape = Shape { scope: Scope::Everything, firing: 1 };
const OWNER: Standing = Standing { is_owner: true, position: Position::Ranked(Duration::ZERO) };
const SECOND_IN_RANK: Standing =
    Standing { is_owner: false, position: Position::Ranked(seconds(15)) };

fn in_turn(nodes_before: u32, free_for_s: u64) -> Standing {
    let position = Position::InTurn { nodes_before, free_for: seconds(free_for_s) };
    Standing { is_owner: false, position }
}

const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn start() -> (Progress, Instant) {
    let now = Instant::now();
    (Progress::new(now), now)
}

fn status(code: u16, retry_after_s: u64) -> SendError {
    let error = match code {
        400 => SendError::refused("status", FailureReason::ClientError),
        429 => SendError::unavailable("status", FailureReason::RateLimited),
        503 => SendError::unavailable("status", FailureReason::ServerError),
        _ => SendError::unavailable("status", FailureReason::ServerError).uncertain(),
    };
    error.after(seconds(retry_after_s))
}

fn retry(progress: &mut Progress, error: &SendError, shape: Shape, now: Instant) -> Next {
    let backoff = seconds(2);
    let failure = Retryable {
        error,
        shape,
        urgency: Urgency::News,
        backoff,
        slots_key: 7,
        destination: None,
    };

    progress.note_request();
    progress.retry(&failure, now)
}

/// The limit under which a message is chosen, if only debts of the widest scope are due.
fn choose_debt(progress: &mut Progress) -> Option<Option<Scope>> {
    progress.choose(|limit| limit.is_none_or(|limit| limit == Scope::Everything).then_some(limit))
}

#[test]
fn the_owner_sends_at_once_and_a_peer_after_its_wait() {
    let (mut progress, now) = start();
    assert_eq!(progress.take_turn(NEWS, OWNER, now), Next::Attempt(NEWS));
    assert_eq!(progress.takeover(), None);

    let turn_at = now + seconds(15);
    assert_eq!(progress.take_turn(NEWS, SECOND_IN_RANK, now + seconds(14)), Next::Wait(turn_at));
    assert_eq!(progress.take_turn(NEWS, SECOND_IN_RANK, turn_at), Next::Attempt(NEWS));
    assert_eq!(progress.takeover(), Some("waited"));
}

#[test]
fn a_peer_does_not_wait_for_nodes_that_have_failed() {
    let (mut progress, now) = start();
    let standing = in_turn(0, 0);

    assert_eq!(progress.take_turn(NEWS, standing, now), Next::Attempt(NEWS));
    assert_eq!(progress.takeover(), Some("failed"));
}

#[test]
fn a_fallback_counts_its_wait_anew_after_standing_by() {
    let (mut progress, now) = start();
    progress.take_turn(NEWS, SECOND_IN_RANK, now);
    assert!(progress.stand_by());
    assert!(!progress.stand_by());

    let later = now + seconds(60);
    assert_eq!(progress.take_turn(NEWS, SECOND_IN_RANK, later), Next::Wait(later + seconds(15)));
}

#[test]
fn waits_for_a_claim_double_to_a_bound_and_start_again_after_a_request() {
    let (mut progress, now) = start();
    let wait = |millis| Next::Wait(now + Duration::from_millis(millis));
    for millis in [100, 200, 400, 800, 1600, 3200, 3200] {
        assert_eq!(progress.wait_for_claim(now, 0.5), wait(millis));
    }

    progress.note_request();
    assert_eq!(progress.wait_for_claim(now, 0.0), wait(75));
}

#[test]
fn a_release_that_crosses_a_refused_claim_shortens_the_wait() {
    let (mut progress, now) = start();
    progress.wait_for_claim(now, 0.5);
    progress.note_free_claim();

    assert_eq!(progress.wait_for_claim(now, 0.5), Next::Wait(now + Duration::from_millis(100)));
}

#[test]
fn a_refused_login_waits_for_its_backoff_or_a_flush_and_gets_no_probes() {
    let (mut progress, now) = start();
    let error = SendError::unavailable("535", FailureReason::AuthError).risking_account_if(true);
    let until = now + seconds(2);

    assert_eq!(retry(&mut progress, &error, LIVE, now), Next::Wait(until));
    assert_eq!(progress.wait_for_service(Duration::ZERO, now), Some(Next::Wait(until)));

    progress.note_flush();
    assert_eq!(progress.wait_for_service(Duration::ZERO, now), None);
}

#[test]
fn a_downtime_is_retried_after_the_backoff_or_a_bounded_retry_after() {
    for (asked, expected) in [(0, 2), (10, 10), (3600, 30)] {
        let (mut progress, now) = start();
        let next = retry(&mut progress, &status(503, asked), LIVE, now);

        let Next::Retry { at, class, .. } = next else { panic!("{next:?}") };
        assert_eq!((at, class), (now + seconds(expected), NEWS));

        // A flush ends the backoff, but not the wait that the service has asked for.
        let wait = progress.wait_for_service(Duration::ZERO, now);
        assert_eq!(wait, (asked > 0).then_some(Next::Wait(at)));
    }
}

#[test]
fn a_rate_limit_sends_the_delivery_to_its_gate_until_the_wait_is_over() {
    for (asked, expected) in [(0, 2), (20, 20)] {
        let (mut progress, now) = start();
        assert_eq!(retry(&mut progress, &status(429, asked), LIVE, now), Next::Review);
        assert_eq!(progress.wait_for_service(Duration::ZERO, now), None);

        let until = now + seconds(expected);
        let throttled = Next::Throttled { class: NEWS, destination: 7, until };
        assert_eq!(progress.take_turn(NEWS, OWNER, now), throttled);
        assert_eq!(progress.take_turn(NEWS, in_turn(2, 0), now), throttled);
        assert_eq!(progress.take_turn(NEWS, OWNER, until), Next::Attempt(NEWS));
    }
}

#[test]
fn a_failure_that_content_may_have_caused_narrows_the_scope() {
    let (mut progress, now) = start();
    retry(&mut progress, &status(500, 0), EVERYTHING, now);
    assert_eq!(progress.limit(), Some(Scope::Resolutions));

    let class = |progress: &Progress, shape| progress.class_of(shape, Urgency::News);
    assert_eq!(class(&progress, EVERYTHING), Class::Failed(Urgency::News));
    assert_eq!(class(&progress, LIVE), NEWS);
    assert_eq!(class(&progress, Shape { firing: 2, ..EVERYTHING }), NEWS);

    progress.note_success(true);
    assert_eq!(choose_debt(&mut progress), Some(Some(Scope::Everything)));
    progress.note_success(false);
    assert_eq!(progress.limit(), None);
}

#[test]
fn after_a_refusal_the_widest_scope_waits_for_the_next_flush() {
    let (mut progress, _) = start();
    assert!(progress.note_refusal(&status(400, 0), EVERYTHING));
    assert!(!progress.note_refusal(&status(400, 0), LIVE));
    assert_eq!(choose_debt(&mut progress), None);

    progress.note_flush();
    assert_eq!(choose_debt(&mut progress), Some(Some(Scope::Everything)));
}

#[test]
fn a_node_yields_two_seconds_for_each_node_before_it_also_after_the_peer_timeouts() {
    let (mut progress, now) = start();
    assert_eq!(progress.take_turn(NEWS, in_turn(1, 300), now), Next::Wait(now + seconds(2)));

    let later = now + seconds(100);
    assert_eq!(progress.take_turn(NEWS, in_turn(2, 1), later), Next::Wait(later + seconds(3)));
    assert_eq!(progress.take_turn(NEWS, in_turn(2, 4), later), Next::Attempt(NEWS));
}
