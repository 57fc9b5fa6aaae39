//! Probes each path to one peer with full-size packets: TCP and UDP, in both directions (decision 65).

use super::symptom::{Direction, Ends, Symptom, Tcp, Udp};
use bytes::Bytes;
use isthmus_api::{PathFault, PathFaultKind};
use isthmus_engine::NodeId;
use isthmus_transport::{PROBE_BYTES, TcpOutcome, TcpProbe, Transport};
use isthmusd_data_path::clock::now_ms;
use isthmusd_data_path::peers::SERVICE_PROBE;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tokio::time::sleep;

/// A fault is reported once so many rounds in a row have had its symptom. One round without it ends the fault.
const ROUNDS_MIN: u32 = 3;
/// While a packet-size fault lasts, the size is measured again after so many rounds.
const MEASURE_EVERY_ROUNDS: u32 = 10;
/// The pause before a round that may confirm a symptom.
const PAUSE_SUSPECT: Duration = Duration::from_millis(500);
/// The pause while there is a fault, or no session.
const PAUSE_BROKEN: Duration = Duration::from_secs(2);
/// How often a pause checks whether the session has ended.
const SESSION_CHECK: Duration = Duration::from_secs(1);
/// A probe's timeout is this plus so many round trips. It takes three.
const TIMEOUT_MIN: Duration = Duration::from_secs(2);
const TIMEOUT_ROUND_TRIPS: u32 = 8;
/// How often the transport is asked whether a handshake was answered.
const HANDSHAKE_CHECK: Duration = Duration::from_millis(100);
/// Every IPv4 path must carry packets of this size (RFC 791).
const SMALL_PACKET_BYTES: u16 = 576;
/// The sizes that are tried once full-size packets fail: Ethernet, common tunnels, IPv6's minimum.
const PACKET_SIZES: [u16; 5] = [1500, 1450, 1400, 1280, 1000];
/// The request of a call that asks for a large answer. Level 3.
const SEND_LARGE: &[u8] = &[1];

static LARGE: [u8; PROBE_BYTES] = [0; PROBE_BYTES];

/// The answer to a call of [`SERVICE_PROBE`].
pub fn answer(request: &[u8]) -> Bytes {
    match request == SEND_LARGE {
        true => Bytes::from_static(&LARGE),
        false => Bytes::new(),
    }
}

/// The paths to one peer, as one round probes them.
#[derive(Clone)]
pub struct Paths {
    pub transport: Arc<Transport>,
    pub peer: NodeId,
    /// Whether the peer may be asked to send large packets. Below level 3, each end tests only what it sends.
    pub may_ask: bool,
    /// The link's longest recent round trip.
    pub round_trip: Duration,
}

/// What the rounds so far have found.
#[derive(Default)]
pub struct Findings {
    /// The kind of the last symptom, how many rounds in a row have had it, and when the first did.
    streak: Option<(PathFaultKind, u32, u64)>,
    size: Option<Size>,
}

/// More about a TCP path that drops large packets.
#[derive(Clone, Copy)]
struct Size {
    passing_bytes: u16,
    drops_inbound: bool,
}

impl Findings {
    /// Runs one round, and returns the fault if it is confirmed.
    pub async fn probe(&mut self, paths: &Paths, own: &str, peer: &str) -> Option<PathFault> {
        let is_due = matches!(self.streak, Some((PathFaultKind::TcpPacketSize, rounds, _))
            if rounds % MEASURE_EVERY_ROUNDS == ROUNDS_MIN - 1);
        let measure = async {
            match is_due {
                true => Some(paths.measure().await),
                false => self.size,
            }
        };
        let (symptom, size) = tokio::join!(paths.round(), measure);
        self.size = size;
        let since_ms = self.note(symptom)?;
        let symptom = match symptom? {
            Symptom::TcpPacketSize(Direction::Outbound)
                if size.is_some_and(|it| it.drops_inbound) =>
            {
                Symptom::TcpPacketSize(Direction::Both)
            }
            symptom => symptom,
        };
        let address = &paths.transport.address_of(paths.peer)?;
        let passing_bytes = size.map_or(SMALL_PACKET_BYTES, |it| it.passing_bytes);
        Some(symptom.fault(&Ends { own, peer, address }, passing_bytes, since_ms))
    }

    /// Waits until the next round is due. A healthy link waits for `period`, or until its session ends.
    pub async fn pause(&self, paths: &Paths, period: Duration) {
        let session = || paths.transport.connected(paths.peer);
        match (self.streak, session()) {
            (Some((_, rounds, _)), _) if rounds < ROUNDS_MIN => sleep(PAUSE_SUSPECT).await,
            (Some(_), _) | (None, None) => sleep(PAUSE_BROKEN).await,
            (None, present) => {
                let begun = Instant::now();
                while begun.elapsed() < period && session() == present {
                    sleep(isthmus_kvdb::to_beat(SESSION_CHECK)).await;
                }
            }
        }
    }

    /// Counts a round. Returns since when the symptom has lasted, once it is confirmed.
    fn note(&mut self, symptom: Option<Symptom>) -> Option<u64> {
        self.streak = symptom.map(|symptom| match self.streak {
            Some((kind, rounds, since_ms)) if kind == symptom.kind() => {
                (kind, rounds.saturating_add(1), since_ms)
            }
            Some(_) | None => (symptom.kind(), 1, now_ms()),
        });
        let (_, rounds, since_ms) = self.streak?;
        (rounds >= ROUNDS_MIN).then_some(since_ms)
    }
}

impl Paths {
    async fn round(&self) -> Option<Symptom> {
        let tcp = self.tcp().await;
        if matches!(tcp.small, Some(TcpOutcome::Passed { .. })) && tcp.is_needed {
            return Symptom::of(tcp, Udp::Inconclusive);
        }
        // After TCP, so that a peer that has just died does not seem to answer on UDP alone.
        Symptom::of(tcp, self.udp().await)
    }

    fn timeout(&self) -> Duration {
        TIMEOUT_MIN + self.round_trip * TIMEOUT_ROUND_TRIPS
    }

    fn is_connected(&self) -> bool {
        self.transport.connected(self.peer).is_some()
    }

    fn tcp_probe(&self, packet_bytes_max: Option<u16>) -> TcpProbe {
        TcpProbe {
            sends: true,
            receives: self.may_ask,
            packet_bytes_max,
            within: self.timeout(),
        }
    }

    async fn tcp(&self) -> Tcp {
        let is_needed = self.transport.uses_tcp(self.peer);
        let (mut full, mut small) = (TcpOutcome::Inconclusive, None);
        if is_needed || !self.is_connected() {
            full = self
                .transport
                .probe_tcp(self.peer, self.tcp_probe(None))
                .await;
        }
        if matches!(full, TcpOutcome::SendStalled | TcpOutcome::ReceiveStalled) {
            let (probe, begun) = (self.tcp_probe(Some(SMALL_PACKET_BYTES)), Instant::now());
            small = Some(match self.transport.probe_tcp(self.peer, probe).await {
                // On a link that is merely slow, small packets are no faster.
                TcpOutcome::Passed { .. } if begun.elapsed() > probe.within / 2 => {
                    TcpOutcome::Inconclusive
                }
                outcome => outcome,
            });
        }
        Tcp {
            full,
            small,
            is_needed,
        }
    }

    async fn measure(&self) -> Size {
        let mut probes = JoinSet::new();
        for bytes in PACKET_SIZES {
            let (paths, probe) = (self.clone(), self.tcp_probe(Some(bytes)));
            probes.spawn(async move {
                let outcome = paths.transport.probe_tcp(paths.peer, probe).await;
                matches!(outcome, TcpOutcome::Passed { .. }).then_some(bytes)
            });
        }
        let inbound = TcpProbe {
            sends: false,
            ..self.tcp_probe(None)
        };
        let inbound = self.transport.probe_tcp(self.peer, inbound).await;
        let passing = probes.join_all().await.into_iter().flatten().max();
        Size {
            passing_bytes: passing.unwrap_or(SMALL_PACKET_BYTES),
            drops_inbound: inbound == TcpOutcome::ReceiveStalled,
        }
    }

    /// With a session, by calls. Without one, by the handshakes that the transport tries every second.
    async fn udp(&self) -> Udp {
        let begun = Instant::now();
        while !self.is_connected() {
            let contact = self.transport.udp_contact(self.peer);
            if contact.refused > Some(begun) {
                return Udp::Inconclusive;
            } else if contact.answered > Some(begun) {
                return Udp::Passed;
            } else if begun.elapsed() > self.timeout() + PAUSE_SUSPECT {
                let arrives = contact.arrives();
                return Udp::Silent { arrives };
            }
            sleep(HANDSHAKE_CHECK).await;
        }
        let ask = if self.may_ask { SEND_LARGE } else { &[] };
        let within = self.timeout();
        let direction = match tokio::join!(self.call(&LARGE, within), self.call(ask, within)) {
            (true, true) => return Udp::Passed,
            (false, true) => Direction::Outbound,
            (true, false) => Direction::Inbound,
            (false, false) => Direction::Both,
        };
        // Ten packets take longer than one, so that one must be quick.
        match self.call(&[], within / 10).await {
            true => Udp::LargeDropped(direction),
            false => Udp::Inconclusive,
        }
    }

    async fn call(&self, request: &'static [u8], within: Duration) -> bool {
        let request = Bytes::from_static(request);
        let answer = self
            .transport
            .call(self.peer, SERVICE_PROBE, request, within);
        answer.await.is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_needs_the_same_symptom_three_times_in_a_row_and_ends_at_once() {
        let (udp, one_way) = (
            Some(Symptom::UdpBlocked(Direction::Both)),
            Some(Symptom::OneWay),
        );
        let mut findings = Findings::default();
        let rounds = [udp, udp, None, udp, udp, one_way, udp, udp, udp, udp, None];
        let confirmed = rounds.map(|symptom| findings.note(symptom).is_some());
        let at = Vec::from_iter((0..rounds.len()).filter(|round| confirmed[*round]));
        assert_eq!(at, [8, 9]);
    }
}
