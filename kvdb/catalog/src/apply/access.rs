//! Credentials, refusals, and the steps of a change of the certificate authority.

use super::{Outcome, check_name, cut};
use crate::answer::{Answer, Refusal};
use crate::command::{AccessCommand, Cause};
use crate::record::{Access, Catalog, Credential, Denial, Fingerprint, Rotation, RotationStep};

impl Catalog {
    pub(super) fn on_access(
        &mut self,
        command: &AccessCommand,
        cause: &Cause,
    ) -> Result<Outcome, Refusal> {
        let (access, now_ms) = (&mut self.access, cause.at_ms);
        match command {
            AccessCommand::Admit {
                fingerprint,
                credential,
            } => {
                let outcome = access.admit(*fingerprint, credential, now_ms)?;
                self.forget_dropped_tokens();
                Ok(outcome)
            }
            AccessCommand::Revoke { holder, only } => access.revoke(holder, *only, now_ms),
            AccessCommand::NoteDenial { what } => Ok(access.note_denial(Denial {
                revision: self.revision + 1,
                at_ms: now_ms,
                who: cut(&cause.who),
                why: cut(&cause.why),
                what: cut(what),
            })),
            AccessCommand::BeginRotation { authority } => access.begin_rotation(authority, now_ms),
            AccessCommand::AdvanceRotation { number, to } => {
                let outcome = access.advance_rotation(*number, *to, now_ms)?;
                if *to == RotationStep::Done && matches!(outcome, Outcome::Audited(..)) {
                    // A stolen token would otherwise get the new key.
                    self.revoke_join_tokens(now_ms);
                }
                Ok(outcome)
            }
            AccessCommand::AgreeOnTime { at_ms } => {
                let before = std::mem::replace(&mut access.agreed_ms, *at_ms);
                Ok(Outcome::done(before != *at_ms))
            }
        }
    }
}

impl Access {
    pub(super) fn admit(
        &mut self,
        fingerprint: Fingerprint,
        credential: &Credential,
        now_ms: u64,
    ) -> Result<Outcome, Refusal> {
        check(credential)?;
        let Credential { holder, kind, .. } = credential;
        if let Some(known) = self.credentials.get(&fingerprint) {
            return Err(Refusal::Invalid(format!(
                "this {kind} was already registered for {}: make a new one",
                known.holder
            )));
        }
        if self.credentials.len() >= Access::CREDENTIALS_MAX {
            let dead = (self.credentials.iter())
                .filter(|(_, it)| it.revoked_ms.is_some() || it.expires_ms <= now_ms);
            let Some((&oldest, _)) = dead.min_by_key(|(_, it)| it.created_ms) else {
                return Err(Refusal::Invalid(format!(
                    "a cluster has at most {} valid credentials: revoke some first",
                    Access::CREDENTIALS_MAX
                )));
            };
            self.credentials.remove(&oldest);
        }
        self.credentials.insert(fingerprint, credential.clone());
        let mut what = format!("created {kind} {fingerprint} for {holder}");
        if let Some(role) = credential.role {
            what += &format!(", role {role}");
        }
        if !credential.volumes.is_empty() {
            what += &format!(", volumes {}", credential.volumes.join(" "));
        }
        Ok(Outcome::Audited(Answer::Done, what))
    }

    fn revoke(
        &mut self,
        holder: &str,
        only: Option<Fingerprint>,
        now_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let meant = (self.credentials.iter())
            .filter(|(id, it)| it.holder == holder && only.is_none_or(|only| only == **id));
        let meant: Vec<Fingerprint> = meant.map(|(id, _)| *id).collect();
        if meant.is_empty() {
            return Err(Refusal::Invalid(format!(
                "{:?} has no such credential: see domain-ctl get credentials",
                cut(holder)
            )));
        }
        let mut revoked = Vec::new();
        for id in meant {
            if let Some(it) = (self.credentials.get_mut(&id)).filter(|it| it.revoked_ms.is_none()) {
                it.revoked_ms = Some(now_ms);
                revoked.push(format!("{} {id}", it.kind));
            }
        }
        if revoked.is_empty() {
            return Ok(Outcome::done(false));
        }
        let what = format!("revoked {holder}'s {}", revoked.join(", "));
        Ok(Outcome::Audited(Answer::Done, what))
    }

    fn note_denial(&mut self, denial: Denial) -> Outcome {
        self.denials.push_back(denial);
        while self.denials.len() > Access::DENIALS_MAX {
            self.denials.pop_front();
        }
        Outcome::done(true)
    }

    fn begin_rotation(&mut self, authority: &str, now_ms: u64) -> Result<Outcome, Refusal> {
        let last = self.rotation.as_ref();
        if last.is_some_and(|it| !matches!(it.step, RotationStep::Done | RotationStep::Cancelled)) {
            return Err(Refusal::Invalid(
                "the authority is already being rotated: see domain-ctl get certificates"
                    .to_owned(),
            ));
        }
        if !(1..=Access::AUTHORITY_BYTES_MAX).contains(&authority.len()) {
            return Err(Refusal::Invalid(format!(
                "an authority's certificates take 1 to {} bytes",
                Access::AUTHORITY_BYTES_MAX
            )));
        }
        self.rotation = Some(Rotation {
            number: last.map_or(1, |it| it.number.saturating_add(1)),
            authority: authority.to_owned(),
            step: RotationStep::Trusting,
            since_ms: now_ms,
        });
        let what = "began rotating the certificate authority";
        Ok(Outcome::Audited(Answer::Done, what.to_owned()))
    }

    fn advance_rotation(
        &mut self,
        number: u32,
        to: RotationStep,
        now_ms: u64,
    ) -> Result<Outcome, Refusal> {
        use RotationStep::{Cancelled, Done, Reissuing, Retiring, Trusting};
        let refusal = || {
            Refusal::Invalid(
                "the rotation can't take that step now: see domain-ctl get certificates".to_owned(),
            )
        };
        let rotation = self.rotation.as_mut().filter(|it| it.number == number);
        let rotation = rotation.ok_or_else(refusal)?;
        let what = match (rotation.step, to) {
            (from, to) if from == to => return Ok(Outcome::done(false)),
            (Trusting, Reissuing) => "began issuing certificates from the new authority",
            (Reissuing, Retiring) => "began retiring the old certificate authority",
            (Retiring, Done) => "finished rotating the certificate authority",
            (Trusting, Cancelled) => "cancelled the rotation of the certificate authority",
            _ => return Err(refusal()),
        };
        (rotation.step, rotation.since_ms) = (to, now_ms);
        Ok(Outcome::Audited(Answer::Done, what.to_owned()))
    }
}

fn check(credential: &Credential) -> Result<(), Refusal> {
    let Credential {
        holder,
        volumes,
        networks,
        ..
    } = credential;
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-@+".contains(&byte);
    if !holder.starts_with(|first: char| first.is_ascii_alphanumeric())
        || holder.len() > Catalog::NAME_BYTES_MAX
        || !holder.bytes().all(is_plain)
    {
        return Err(Refusal::Invalid(format!(
            "name {:?}: use 1 to 63 of A-Z a-z 0-9 . _ - @ + and begin with a letter or digit",
            cut(holder)
        )));
    }
    if volumes.len().max(networks.len()) > Access::SCOPES_MAX
        || (networks.iter()).any(|it| it.len() > Catalog::NAME_BYTES_MAX)
    {
        return Err(Refusal::Invalid(format!(
            "a credential names at most {0} volumes and {0} networks: use a prefix such as vm-*",
            Access::SCOPES_MAX
        )));
    }
    let mut named = volumes.iter().filter(|it| *it != "*");
    named.try_for_each(|it| check_name("volume", it.strip_suffix('*').unwrap_or(it)))
}
