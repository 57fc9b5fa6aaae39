//! What is due reaches a process, the process runs, and what it says is checked and passed on.

use super::process::{Said, Service};
use super::{Event, Group, Inbound, LOOK, Output};
use crate::schedule::MICROSECOND;
use isthmus_catalog::Level;

impl Group {
    pub(super) fn take(&mut self, event: Event) {
        self.mix(self.schedule.now());
        match event {
            Event::Wake(index) => {
                let member = &mut self.members[index];
                if member.wake_at == self.schedule.now() {
                    member.wake_at = u64::MAX;
                    self.run(index);
                }
            }
            Event::Deliver { to, life, inbound } => {
                let member = &mut self.members[to];
                if member.life != life || member.process.is_none() {
                    return;
                }
                if member.is_paused {
                    member.backlog.push_back(inbound);
                } else {
                    self.give(to, inbound);
                    self.run(to);
                }
            }
            Event::Sessions => {
                self.look_at_sessions();
                self.look_at_roll_calls();
            }
            Event::Look => {
                self.schedule.after(LOOK, Event::Look);
                for index in 0..self.members.len() {
                    let Some(metrics) = self.metrics(index) else {
                        continue;
                    };
                    if let Some(reason) = metrics.stopped
                        && !self.members[index].disk.is_read_only()
                    {
                        self.fail(format!("member {index} has stopped: {reason}"));
                    }
                    let incarnation = self.name_of(index);
                    if let Err(what) =
                        self.votes
                            .knows(index, incarnation, self.members[index].life, metrics.term)
                    {
                        self.fail(what);
                    }
                }
            }
        }
    }

    pub(super) fn give(&mut self, index: usize, inbound: Inbound) {
        match inbound {
            Inbound::Request {
                call,
                from,
                service,
                request,
            } => {
                self.mix_bytes(&request);
                let request = match service {
                    Service::Kvdb => self.as_read(index, request),
                    Service::NewerCatalog(_) | Service::ConfirmedCatalog => request,
                };
                let from = self.members[from].node;
                if let Some(process) = &self.members[index].process {
                    process.serve(call, from, service, request);
                }
            }
            Inbound::SessionOver(peer) => {
                self.mix(peer as u64);
                if let Some(process) = &self.members[index].process {
                    process.lose(peer);
                }
            }
            Inbound::Answer { call, result } => {
                if let Ok(bytes) = &result {
                    self.mix_bytes(bytes);
                }
                let result = result.map(|answer| self.answer_as_read(index, answer));
                let answer = self.calls.remove(&call).and_then(|call| call.answer);
                if let Some(answer) = answer {
                    // Whoever asked may have given up.
                    drop(openraft::rt::OneshotSender::send(answer, result));
                }
            }
        }
    }

    /// Lets a process do all that it can do now.
    pub(super) fn run(&mut self, index: usize) {
        let now = self.now();
        let member = &self.members[index];
        if member.is_paused {
            return;
        }
        let Some(process) = &member.process else {
            return;
        };
        member.disk.advance(now);
        for said in process.run(member.clock.at(now).0) {
            self.hear(index, said);
        }
        let member = &mut self.members[index];
        let Some(process) = &member.process else {
            return;
        };
        let timer = process.next_timer();
        let timer = timer.map(|at| member.clock.when(isthmus_engine::Time(at)));
        let ready = process.is_ready().then_some(now);
        let next = [timer, member.disk.next_event(), ready];
        if let Some(at) = next.into_iter().flatten().min() {
            let at = at.max(now + MICROSECOND);
            if at < member.wake_at || member.wake_at <= now {
                member.wake_at = at;
                self.schedule.at(at, Event::Wake(index));
            }
        }
    }

    fn hear(&mut self, index: usize, said: Said) {
        let life = self.members[index].life;
        match said {
            Said::Call {
                to,
                service,
                request,
                within,
                answer,
            } => {
                if service == Service::Kvdb {
                    self.note_sent(index, &request);
                }
                self.send_request(index, to, (service, request), within, answer);
            }
            Said::Served { call, answer } => {
                let incarnation = self.name_of(index);
                let request = self.calls.get(&call).map(|call| call.request.clone());
                if let Some(vote) =
                    request.and_then(|request| isthmus_kvdb::given_vote(&request, &answer))
                    && let Err(what) = self.votes.gives(index, incarnation, life, vote)
                {
                    self.fail(what);
                }
                self.answer(index, call, Ok(answer));
            }
            Said::Broken(reason) => self.fail(format!("member {index} (life {life}): {reason}")),
            Said::TooOld(refusal) if self.newest().level == Level::FIRST => {
                self.fail(format!("member {index} (life {life}): {refusal}"));
            }
            Said::TooOld(_) => self.is_too_old(index),
            Said::WentBack(finding) => self.is_found_out(index, finding),
            Said::Registered => {
                self.mix(index as u64);
                self.outputs.push(Output::Registered {
                    member: index,
                    life,
                });
            }
            Said::News(catalog) => {
                self.mix(catalog.revision);
                self.outputs.push(Output::News {
                    member: index,
                    life,
                    catalog,
                });
            }
            Said::Proposed { token, id, result } => {
                let begun = self.operations.remove(&(index, life, token));
                if let (Some(begun), Ok(answer)) = (begun, &result) {
                    let history = self.history_of(index);
                    history.lock().answered(begun, id, answer);
                }
                self.mix(token);
                self.outputs.push(Output::Proposed {
                    member: index,
                    life,
                    token,
                    result,
                });
            }
            Said::Confirmed { token, result } => {
                let begun = self.operations.remove(&(index, life, token));
                if let (Some(begun), Some(catalog)) = (begun, &result) {
                    let history = self.history_of(index);
                    history.lock().confirmed(begun, catalog);
                }
                self.mix(token);
                self.outputs.push(Output::Confirmed {
                    member: index,
                    life,
                    token,
                    result,
                });
            }
        }
    }
}
