//! Threads for what is rare and may take long, apart from those that reads, writes and syncs need.

use crate::workers::no_thread;
use std::io;
use std::sync::mpsc::{self, Sender};
use std::thread::JoinHandle;

type Errand = Box<dyn FnOnce() + Send>;

/// One thread, which does errands in their order. Without the thread, the caller does them. Dropped, it waits for all of them.
#[derive(Default)]
pub(crate) struct Errands(Option<(Sender<Errand>, JoinHandle<()>)>);

impl Errands {
    pub(crate) fn start(name: &str) -> Errands {
        let (sender, errands) = mpsc::channel::<Errand>();
        let thread = std::thread::Builder::new().name(name.to_owned());
        let thread = thread.spawn(move || errands.into_iter().for_each(|errand| errand()));
        let warn = |error: io::Error| tracing::warn!("{}", no_thread(name, &error));
        Errands(thread.map_err(warn).ok().map(|thread| (sender, thread)))
    }

    pub(crate) fn push(&self, errand: impl FnOnce() + Send + 'static) {
        match &self.0 {
            Some((sender, _)) => sender
                .send(Box::new(errand))
                .expect("no errand has panicked"),
            None => errand(),
        }
    }
}

impl Drop for Errands {
    fn drop(&mut self) {
        if let Some((sender, thread)) = self.0.take() {
            drop(sender);
            // A thread that panicked has said so on its own.
            let _ = thread.join();
        }
    }
}
