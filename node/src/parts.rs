//! The one place that notices the end of a part of the node (decision 39).
//!
//! * A panic, in any thread or task, ends the process. The data thread, the disks' threads, the host's loop and the NBD listener have no other way to end unasked.
//! * A part that returns ends the node in order, with its name in the last line.
//! * kvdb, and with it all who follow its catalog, stops when its disk fails. The node goes on without, until its [`revival`].

pub mod revival;

use std::fmt::Debug;
use tokio::task::JoinSet;

/// From now on a panic ends the process, however the program was built.
pub fn end_at_a_panic() {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        print(panic);
        // Not by the log: the panic may have come from there, with its lock held.
        let line =
            b"error: a part of the node has failed, so the node is exiting; start it again\n";
        let _ = std::io::Write::write_all(&mut std::io::stderr(), line);
        std::process::abort();
    }));
}

/// The tasks that run as long as the node does. Dropped, it ends them.
#[derive(Default)]
pub struct Parts(JoinSet<String>);

impl Parts {
    /// Runs one.
    pub fn run(&mut self, name: &'static str, part: impl Future<Output: Debug> + Send + 'static) {
        self.0.spawn(async move {
            let outcome = part.await;
            format!("{name} has ended with {outcome:?}")
        });
    }

    /// Waits for the first to end, and says which.
    pub async fn ended(&mut self) -> anyhow::Error {
        let Some(ended) = self.0.join_next().await else {
            return std::future::pending().await;
        };
        let what = ended.unwrap_or_else(|error| error.to_string());
        anyhow::anyhow!("{what}, so the node is exiting; start it again")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_part_that_ends_is_named() {
        let mut parts = Parts::default();
        parts.run("one", std::future::pending::<()>());
        parts.run("another", async {});
        assert!(
            parts
                .ended()
                .await
                .to_string()
                .starts_with("another has ended")
        );
    }
}
