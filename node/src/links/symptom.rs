//! What one round of path probes says about the network, and the words for it. Pure.
//!
//! A symptom always comes with a sign that the peer runs. A peer that is silent on every path has none.

use isthmus_api::{PathFault, PathFaultKind};
use isthmus_transport::TcpOutcome;

/// The direction in which packets are lost, seen from this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    Outbound,
    Inbound,
    Both,
}

/// How TCP fared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tcp {
    /// With full-size packets.
    pub full: TcpOutcome,
    /// With small packets, tried if that stalled.
    pub small: Option<TcpOutcome>,
    /// Whether sessions use TCP.
    pub is_needed: bool,
}

/// How UDP fared, after TCP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Udp {
    Passed,
    /// Small calls were answered, and large ones were not.
    LargeDropped(Direction),
    /// No handshake was answered.
    Silent {
        /// Whether the peer's own handshakes arrive.
        arrives: bool,
    },
    Inconclusive,
}

/// What is wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Symptom {
    TcpBlocked { is_refused: bool },
    TcpPacketSize(Direction),
    UdpBlocked(Direction),
    UdpPacketSize(Direction),
    OneWay,
}

/// The two ends of a link.
pub struct Ends<'a> {
    pub own: &'a str,
    pub peer: &'a str,
    /// The peer's `host:port`.
    pub address: &'a str,
}

impl Symptom {
    /// The symptom of one round, if it has one.
    pub fn of(tcp: Tcp, udp: Udp) -> Option<Symptom> {
        use TcpOutcome::{Passed, ReceiveStalled, Refused, SendStalled, Unanswered};
        let small_passes = matches!(tcp.small, Some(Passed { .. }));
        let is_blocked = matches!(tcp.full, Refused | Unanswered) || tcp.small == Some(SendStalled);
        let counts = tcp.is_needed || udp != Udp::Passed;
        Some(match (tcp.full, udp) {
            (SendStalled, _) if small_passes && counts => {
                Symptom::TcpPacketSize(Direction::Outbound)
            }
            (ReceiveStalled, _) if small_passes && counts => {
                Symptom::TcpPacketSize(Direction::Inbound)
            }
            (_, Udp::LargeDropped(direction)) => Symptom::UdpPacketSize(direction),
            (_, Udp::Passed) if is_blocked && tcp.is_needed => Symptom::TcpBlocked {
                is_refused: tcp.full == Refused,
            },
            (_, Udp::Silent { arrives: true }) if is_blocked => Symptom::OneWay,
            (Passed { hears_udp }, Udp::Silent { arrives }) => {
                Symptom::UdpBlocked(match (arrives, hears_udp) {
                    (true, None | Some(false)) => Direction::Outbound,
                    (false, Some(true)) => Direction::Inbound,
                    (true, Some(true)) | (false, None | Some(false)) => Direction::Both,
                })
            }
            _ => return None,
        })
    }

    pub fn kind(self) -> PathFaultKind {
        match self {
            Symptom::TcpBlocked { .. } => PathFaultKind::TcpBlocked,
            Symptom::TcpPacketSize(_) => PathFaultKind::TcpPacketSize,
            Symptom::UdpBlocked(_) => PathFaultKind::UdpBlocked,
            Symptom::UdpPacketSize(_) => PathFaultKind::UdpPacketSize,
            Symptom::OneWay => PathFaultKind::OneWay,
        }
    }

    /// The fault in words. `passing_bytes` is the largest packet size that is known to pass.
    pub fn fault(self, ends: &Ends<'_>, passing_bytes: u16, since_ms: u64) -> PathFault {
        let Ends { own, peer, address } = *ends;
        let port = address.rsplit(':').next().unwrap_or_default();
        // Both ends use the same words, so that the fault is shown once.
        let between = format!("between {} and {}", own.min(peer), own.max(peer));
        let way = |direction| match direction {
            Direction::Outbound => format!("from {own} to {peer}"),
            Direction::Inbound => format!("from {peer} to {own}"),
            Direction::Both => between.clone(),
        };
        let (reason, cure) = match self {
            Symptom::TcpBlocked { is_refused } => (
                format!(
                    "TCP connections from {own} to {peer} at {address} {}, while UDP passes",
                    if is_refused {
                        "are refused"
                    } else {
                        "get no answer"
                    }
                ),
                format!("open TCP port {port} in both directions"),
            ),
            Symptom::TcpPacketSize(direction) => (
                format!(
                    "large packets {} are dropped: TCP stalls at the full packet size (MTU), and passes at {passing_bytes} bytes",
                    way(direction)
                ),
                format!(
                    "make every hop carry the same MTU, or lower the MTU of both machines to {passing_bytes}"
                ),
            ),
            Symptom::UdpBlocked(direction) => (
                format!(
                    "UDP packets {} on port {port} are dropped, while TCP passes",
                    way(direction)
                ),
                format!(
                    "open UDP port {port} in both directions, for packets of up to at least 1280 bytes"
                ),
            ),
            Symptom::UdpPacketSize(direction) => (
                format!(
                    "large packets {} are dropped: only small UDP packets pass on port {port}",
                    way(direction)
                ),
                "make every hop carry an MTU of at least 1280 bytes, for UDP too".to_owned(),
            ),
            Symptom::OneWay => (
                format!(
                    "packets pass in one direction only: neither UDP nor TCP from {own} to {peer} at {address} arrives"
                ),
                format!(
                    "check the route and the firewalls from {own} to {peer}, for UDP and TCP port {port}"
                ),
            ),
        };
        PathFault {
            kind: self.kind(),
            reason,
            next: format!("repair the network {between}: {cure}"),
            since_ms,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Direction::{Both, Inbound, Outbound};
    use super::Symptom::{OneWay, TcpBlocked, TcpPacketSize, UdpBlocked, UdpPacketSize};
    use super::*;
    use TcpOutcome::{Inconclusive, ReceiveStalled, Refused, SendStalled, Unanswered};

    const PASSED: TcpOutcome = TcpOutcome::Passed { hears_udp: None };
    const SILENT: Udp = Udp::Silent { arrives: false };
    const ARRIVES: Udp = Udp::Silent { arrives: true };

    fn of(full: TcpOutcome, small: Option<TcpOutcome>, udp: Udp) -> Option<Symptom> {
        let is_needed = true;
        Symptom::of(
            Tcp {
                full,
                small,
                is_needed,
            },
            udp,
        )
    }

    #[test]
    fn a_symptom_names_the_protocol_and_the_direction() {
        let hears = |hears| TcpOutcome::Passed {
            hears_udp: Some(hears),
        };
        for (full, small, udp, symptom) in [
            (
                SendStalled,
                Some(PASSED),
                Udp::Passed,
                TcpPacketSize(Outbound),
            ),
            (ReceiveStalled, Some(PASSED), SILENT, TcpPacketSize(Inbound)),
            (Refused, None, Udp::Passed, TcpBlocked { is_refused: true }),
            (
                Unanswered,
                None,
                Udp::Passed,
                TcpBlocked { is_refused: false },
            ),
            (hears(false), None, ARRIVES, UdpBlocked(Outbound)),
            (hears(true), None, SILENT, UdpBlocked(Inbound)),
            (hears(false), None, SILENT, UdpBlocked(Both)),
            (PASSED, None, Udp::LargeDropped(Both), UdpPacketSize(Both)),
            (Unanswered, None, ARRIVES, OneWay),
        ] {
            assert_eq!(of(full, small, udp), Some(symptom));
        }
    }

    #[test]
    fn a_dead_stopped_or_slow_peer_is_no_network_fault() {
        for (full, small, udp) in [
            (PASSED, None, Udp::Passed),
            (Refused, None, SILENT),
            (Unanswered, None, SILENT),
            (Refused, None, Udp::Inconclusive),
            (ReceiveStalled, Some(ReceiveStalled), SILENT),
            (ReceiveStalled, Some(ReceiveStalled), Udp::Passed),
            (SendStalled, Some(Inconclusive), Udp::Passed),
            (Inconclusive, None, ARRIVES),
        ] {
            assert_eq!(of(full, small, udp), None, "{full:?} {small:?} {udp:?}");
        }
    }

    #[test]
    fn tcp_may_be_closed_where_sessions_use_only_quic() {
        let (full, small, is_needed) = (Unanswered, None, false);
        assert_eq!(
            Symptom::of(
                Tcp {
                    full,
                    small,
                    is_needed
                },
                Udp::Passed
            ),
            None
        );
    }
}
