//! The steps that are tried in a state.

use super::Protocol;
use crate::action::Action;
use crate::state::{BLOCKS, Role, State};

impl<const N: usize> Protocol<N> {
    /// Every step that could make sense; [`Protocol::step`] knows which of them can happen.
    pub(crate) fn candidates(&self, state: &State<N>, out: &mut Vec<Action>) {
        use Action as A;
        for node in 0..N as u8 {
            let replica = &state.replicas[usize::from(node)];
            out.push(A::Evict { node });
            if replica.role == Role::Down {
                out.extend([A::Restart { node }, A::ReplaceDisk { node }]);
                continue;
            }
            out.extend([
                A::PromiseEnds { node },
                A::Learn { node },
                A::Promote { node },
                A::Force { node },
            ]);
            self.crashes(state, node, out);
            if let Role::Following { primary, joining } = replica.role {
                out.extend([A::Ack { node, primary }, A::Grant { node, primary }]);
                if joining {
                    out.push(A::Whole { node, primary });
                    for block in 0..BLOCKS as u8 {
                        out.extend([A::Copy { node, block }, A::Copied { node, block }]);
                    }
                }
            }
            if replica.is_primary() {
                self.as_primary(node, out);
            }
        }
        for domain in 0..2 {
            out.extend([
                A::Deactivate { domain },
                A::FenceBegins { domain },
                A::Deactivated { domain },
                A::Activate { domain },
                A::Activated { domain },
            ]);
        }
    }

    fn as_primary(&self, primary: u8, out: &mut Vec<Action>) {
        use Action as A;
        for block in 0..BLOCKS as u8 {
            out.push(A::Write { primary, block });
        }
        out.extend([
            A::Commit { primary },
            A::KvdbGrantEnds { primary },
            A::Confirm { primary },
            A::Renew { primary },
            A::Release { primary },
            A::Released { primary },
            A::Opened { primary },
            A::OpenAlone { primary },
        ]);
        for node in (0..N as u8).filter(|node| *node != primary) {
            out.extend([
                A::Append { primary, node },
                A::Tell { primary, node },
                A::GrantEnds { primary, node },
                A::Handshake { primary, node },
                A::Disconnect { primary, node },
                A::Shrink {
                    primary,
                    leaving: 1 << node,
                },
                A::Grow {
                    primary,
                    node,
                    heard: true,
                },
                A::Grow {
                    primary,
                    node,
                    heard: false,
                },
                A::DropMember { primary, node },
                A::AskShrink { primary, node },
            ]);
        }
        if N == 4 {
            // A whole site is lost at once, more often than two replicas one after the other.
            let leaving = if State::<N>::domain(usize::from(primary)) == 0 {
                0b1100
            } else {
                0b0011
            };
            out.push(A::Shrink { primary, leaving });
        }
    }

    fn crashes(&self, state: &State<N>, node: u8, out: &mut Vec<Action>) {
        if state.spent.crashes >= self.bounds.crashes {
            return;
        }
        let replica = &state.replicas[usize::from(node)];
        let log = &replica.log;
        for end in log.durable..=log.end {
            for committed in log.base..=log.committed {
                out.push(Action::Crash {
                    node,
                    end,
                    committed,
                    again: false,
                });
                if replica.todo != replica.todo_durable {
                    out.push(Action::Crash {
                        node,
                        end,
                        committed,
                        again: true,
                    });
                }
            }
        }
    }
}
