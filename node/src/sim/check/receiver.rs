//! The state of a receiver, and what each sender can know of that state.
//!
//! A pager has one incident for each group. The last accepted message decides whether the incident
//! is open and which alerts the incident lists, and a firing message pages only if no incident is
//! open. A chat starts a new thread with each first notification.

use super::Stream;
use super::spans::{NEVER, Spans};
use crate::sim::scenario::{Ms, SECOND};
use crate::sim::trace::Request;

impl Stream<'_> {
    pub(super) fn accepted(&self) -> impl DoubleEndedIterator<Item = &Request> {
        self.requests.iter().copied().filter(|request| request.is_accepted())
    }

    /// When the receiver was told about an alert, and whether it was told that the alert fires.
    pub(super) fn mentions(&self, alert: usize) -> impl DoubleEndedIterator<Item = (Ms, bool)> {
        self.accepted()
            .filter(move |request| request.alerts().any(|listed| listed == alert))
            .map(move |request| (request.at, request.firing.contains(&alert)))
    }

    /// The message that the receiver's incident shows at that time.
    pub(super) fn incident(&self, at: Ms) -> Option<&Request> {
        self.accepted().rfind(|request| request.at < at)
    }

    /// Whether the sender has certainly recorded that the message was accepted.
    pub(super) fn is_confirmed(&self, request: &Request) -> bool {
        let until = request.closed_at.unwrap_or(self.end) + SECOND;
        request.status == 200
            && request.has_response
            && !self.cluster.exits[request.node].touches(request.at - self.cluster.margin, until)
    }

    /// Whether the sender of `request` must know that `earlier` was accepted.
    pub(super) fn is_known_to(&self, earlier: &Request, request: &Request) -> bool {
        self.is_confirmed(earlier)
            && !self.overtakes(request, earlier)
            && !self.cluster.hides(earlier, request.node, request.at)
    }

    /// When the senders may believe that the incident lists the alert.
    pub(super) fn may_be_listed(&self, alert: usize) -> Spans {
        let replaced_at = |listing: &Request| {
            let omits = |later: &&Request| {
                later.at > listing.at && self.is_confirmed(later) && !later.firing.contains(&alert)
            };
            self.accepted().find(omits).and_then(|later| later.closed_at).unwrap_or(NEVER)
        };

        let requests = self.requests.iter().filter(|request| request.firing.contains(&alert));
        let spans = requests.map(|request| request.at..replaced_at(request));
        self.cluster.blur(&spans.collect())
    }
}
