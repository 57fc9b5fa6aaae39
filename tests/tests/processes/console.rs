//! The web page in headless Chromium: a `failover` on two screens, the `volumes`, `several` at once, `backups`, `schedules`,
//! `maintenance`, and `daily` work. Also the `stream` of events that it reads.
//!
//! With `ISTHMUS_SCREENSHOTS=FOLDER`, each step leaves its picture there, in both colours.

mod backups;
mod browser;
mod daily;
mod failover;
mod maintenance;
mod schedules;
mod several;
mod steps;
mod stream;
mod volumes;

/// Beside a browser, loopback can be slower than the default allows, and the verdict would say so.
const SLOW_LINKS_ARE_FINE: &str = "[link]\nmax_rtt_ms = 1000\n";
