//! The NBD server: any block device behind the small trait [`Exports`], served to NBD clients over TCP, TLS and Unix sockets.
//!
//! It speaks the fixed newstyle of the public NBD protocol document
//! (<https://github.com/NetworkBlockDevice/nbd/blob/master/doc/proto.md>), with structured replies and `base:allocation`,
//! and knows nothing of replication: who may serve, and for how long, is the business of the [`Exports`] behind it.
//!
//! A connection is two tasks. The *reader* haggles options, opens the export, and then turns headers and payloads into
//! [`Request`]s; each carries a [`Reply`], a one-shot that any thread may answer without blocking. The *writer* gathers
//! all replies that are ready into one vectored write. Connections share nothing but the `budget` for large payloads.
//!
//! Rules of the place:
//! * No byte from a client panics, hangs another client, or takes more memory than [`Limits`] allows it and [`Room`] allows all together.
//! * A refused request leaves the stream in sync: its payload is read and thrown away. Where that can't be (a bad magic,
//!   a payload past [`PAYLOAD_DISCARDED_BYTES_MAX`]) the connection ends.
//! * Every admitted request is answered once: by the export, or with EIO when its [`Reply`] is dropped.
//! * A request takes its part of the connection's window until its reply is *written*, so a client that sends but does
//!   not read is stopped, not buffered.
//! * A dead client's changes never come after its successor's: nothing of it is taken once another client was answered.
//!
//! Reading order: [`export`] (the seam), [`reply`], then `wire` (numbers), `options` and `request` (pure parsers),
//! `limits`, `room`, `budget`, `window` and [`throttle`] (what clients may take), `client_end`, `life` and `connection` (what is known of one),
//! `doubt` (whether it still lives), `handshake`, `writer`, `transmission`, `passing` (for what is served elsewhere), `stand_in`, `serving`
//! (these in turn), `attendance`, `no_room`, [`server`]. For TLS: [`gate`] (the seam), `stranger`, `sealed`, and the server's [`Entrance`].

mod attendance;
mod budget;
mod client_end;
mod connection;
mod doubt;
pub mod export;
mod future;
pub mod gate;
mod handshake;
mod inbound;
mod life;
mod limits;
mod no_room;
mod options;
mod passing;
pub mod reply;
mod request;
mod room;
mod sealed;
pub mod server;
mod serving;
mod stand_in;
mod stranger;
pub mod throttle;
mod transmission;
mod window;
mod wire;
mod writer;

pub use attendance::{Attendance, Attendee};
pub use client_end::{ClientEnd, Seen};
pub use connection::Connection;
pub use doubt::succeed;
pub use export::{
    Agreement, BoxFuture, Command, Elsewhere, Export, ExportEntry, ExportInfo, Exports,
    PAYLOAD_BYTES_MAX, Refusal, RefusalKind, Request, Stream, Tenure,
};
pub use gate::{Admitted, Gate, Visitor};
pub use reply::{Errno, Extent, Reply};
pub use request::PAYLOAD_DISCARDED_BYTES_MAX;
pub use room::Room;
pub use server::{Address, Adopted, Adopter, Entrance, Limits, Server};
pub use stand_in::RECONNECT_WITHIN;
