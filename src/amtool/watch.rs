//! `--watch`: the same question again and again, for what people would write a loop.

use tocsin_node::shapes::Moment;

use super::cli::WatchFlags;
use super::context::Context;
use super::failure::Failure;
use super::table::printable_with_styles;

/// To the first line of a terminal, whose screen is made empty; what has scrolled out of it stays.
const CLEAR: &str = "\x1b[H\x1b[2J";

/// Prints the answer once, or for as long as the user watches. Then a failure is printed and the next answer awaited.
/// A terminal shows the newest answer and when it came; in a pipe only answers that differ from the one before are printed.
pub(super) async fn show(
    flags: WatchFlags,
    context: &Context<'_>,
    ask: impl AsyncFn() -> Result<String, Failure>,
) -> Result<(), Failure> {
    if !flags.watch {
        return context.console.print_table(&ask().await?);
    }
    let mut before = None;
    let mut ticks = tokio::time::interval(flags.interval);
    loop {
        ticks.tick().await;
        let why = match tokio::time::timeout(context.timeout(), ask()).await {
            Ok(Ok(text)) if context.console.colour() => {
                let now = context.date(&Moment::from(context.now()));
                let foot = format!(
                    "\x1b[2m{now}, again every {:?}; press Ctrl-C to stop\x1b[0m\n",
                    flags.interval
                );
                let text = printable_with_styles(&text);
                context.console.print_raw(&format!("{CLEAR}{text}\n{foot}"))?;
                continue;
            }
            Ok(Ok(text)) => {
                if before.as_ref() != Some(&text) {
                    context.console.print(&text)?;
                }
                before = Some(text);
                continue;
            }
            Ok(Err(Failure::Told)) => return Err(Failure::Told),
            Ok(Err(Failure::Why(why))) => why,
            Err(_) => super::late(context.timeout()),
        };
        context.console.tell(&format!("amtool: error: {why}"));
        // The next answer shows that the server is back.
        before = None;
    }
}
