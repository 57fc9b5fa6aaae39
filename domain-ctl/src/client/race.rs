//! One read at several addresses side by side, so that one that hangs does not hold up the others.

use super::{READ_TIMEOUT, Try, attempt};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;
use ureq::http::Method;

/// How long an address is waited for before the next one is asked, too. A sound node answers sooner, and is the only one asked.
const HEAD_START: Duration = Duration::from_millis(300);

/// What came of a race. Addresses are named by their place in it.
pub(super) enum Race {
    /// The first answer that was good enough.
    Won(usize, Try),
    /// None was: what each said, in their order. Nobody is waited for behind one that refuses.
    Lost(Vec<Try>),
}

/// Reads `path` until an answer `wins`. The questions that are left behind end by their timeout.
pub(super) fn run(addresses: &[&str], path: &str, wins: impl Fn(&Try) -> bool) -> Race {
    let (tell, told) = mpsc::channel();
    let mut said: Vec<Option<Try>> = Vec::new();
    loop {
        if let Some(address) = addresses.get(said.len()) {
            let (place, tell) = (said.len(), tell.clone());
            let (address, path) = ((*address).to_owned(), path.to_owned());
            let ask = move || {
                let tried = attempt(&address, Method::GET, &path, READ_TIMEOUT, None, None);
                // Another one may have won meanwhile.
                let _ = tell.send((place, tried));
            };
            if thread::Builder::new().spawn(ask.clone()).is_err() {
                ask();
            }
            said.push(None);
        }
        match told.recv_timeout(HEAD_START) {
            Ok((place, tried)) if wins(&tried) => return Race::Won(place, tried),
            Ok((place, tried)) => said[place] = Some(tried),
            Err(_) => {}
        }
        // A refusal counts only in its turn: its node may be cut off, and not know what an earlier one does.
        let mut in_turn = said.iter().map_while(Option::as_ref);
        if in_turn.clone().count() == addresses.len()
            || in_turn.any(|tried| matches!(tried, Try::Refused(_)))
        {
            return Race::Lost(said.into_iter().flatten().collect());
        }
    }
}
