//! What the admin socket, the API and signals ask of the run loop, which alone reloads and hands over.

use tokio::sync::{mpsc, oneshot};

/// Commands that may wait.
const WAITING: usize = 16;

/// Something that concerns the whole process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Command {
    /// Read the configuration again.
    Reload,
    /// Let a new process take over.
    HandOver,
}

/// A command on its way.
#[derive(Debug)]
pub(crate) struct Order {
    /// What to do.
    pub command: Command,
    /// Who asks, for the events.
    pub who: String,
    /// Where its sender waits for the outcome: warnings, or why it was not done.
    pub outcome: oneshot::Sender<Result<Vec<String>, String>>,
}

/// Where commands are sent to.
#[derive(Clone, Debug)]
pub(crate) struct Commands(mpsc::Sender<Order>);

impl Commands {
    /// A channel with the end that the run loop holds.
    pub(crate) fn new() -> (Self, mpsc::Receiver<Order>) {
        let (sender, orders) = mpsc::channel(WAITING);
        (Commands(sender), orders)
    }

    /// Has a command carried out, and returns its warnings.
    /// # Errors
    /// Why it was not, in words for people.
    pub(crate) async fn carry_out(
        &self,
        command: Command,
        who: &str,
    ) -> Result<Vec<String>, String> {
        let (outcome, done) = oneshot::channel();
        let order = Order { command, who: who.to_owned(), outcome };
        let over = || "the balancer is shutting down".to_owned();
        self.0.send(order).await.map_err(|_| over())?;
        done.await.unwrap_or_else(|_| Err(over()))
    }
}
