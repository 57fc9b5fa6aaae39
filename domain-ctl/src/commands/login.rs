//! `login`: first decides whom to trust, then sends the credential, and saves both only if the cluster accepts it.

pub(super) mod prompt;

use crate::arguments::Login;
use crate::client::{Client, bundle};
use crate::contexts::{Context, Contexts, LOCAL};
use crate::failure::Failure;
use crate::output;
use isthmus_api::authority::{anchors, only_certificates};
use isthmus_api::client::{AUTHORITY_VARIABLE, Proof, Security, read_text};
use isthmus_api::{ApiError, Identity, endpoints};
use std::path::{Path, PathBuf};

/// Of the certificates that an unverified server offers, so many are tried.
const ANCHORS_MAX: usize = 16;

/// Logs in, and makes the context the current one.
pub fn run(wanted: &Login, name: Option<&str>) -> Result<(), Failure> {
    let contexts = Contexts::load()?;
    let at_this_address = |name: &str| contexts.all.get(name).filter(|it| it.has(&wanted.url));
    let name_before = name.or(contexts.current.as_deref());
    let before = name_before.and_then(at_this_address);
    let authority = authority(wanted, before).map_err(failed)?;
    let credential = credential(wanted, before).map_err(failed)?;
    let security = Security::new(&authority, Some(&credential)).map_err(failed)?;
    let client = Client::at(std::slice::from_ref(&wanted.url), Some(security))?;
    let identity = client.call(&endpoints::whoami())?;
    let before = before.filter(|it| it.cluster_id == identity.cluster_id);
    let mut context = Context {
        cluster_id: identity.cluster_id.clone(),
        url: Some(wanted.url.clone()),
        authority,
        nodes_learned: 0,
        credential,
        nodes: before.map(|it| it.nodes.clone()).unwrap_or_default(),
    };
    client.teach(&mut context);
    let addresses = context.addresses().join(", ");
    let (is_named, name) = (name.is_some(), name.unwrap_or(&identity.cluster));
    Contexts::update(|contexts| {
        let is_anothers = |it: &Context| it.cluster_id != context.cluster_id;
        if name == LOCAL || !is_named && contexts.all.get(name).is_some_and(is_anothers) {
            return Err(failed(format!(
                "the context name {name} is taken: choose one with --context NAME"
            )));
        }
        contexts.all.insert(name.to_owned(), context);
        contexts.current = Some(name.to_owned());
        Ok(())
    })?;
    if std::env::var_os("ISTHMUS_API").is_some() {
        output::complain(
            "warning: ISTHMUS_API overrides the current context: unset it, or use --context",
        );
    }
    output::print(
        &identity,
        |Identity {
             cluster, who, role, ..
         }| {
            format!(
                "Logged in to cluster {cluster} as {who}, role {role}\nUsing context {name}: {addresses}\n"
            )
        },
    )
}

fn failed(why: String) -> Failure {
    Failure::Refused(ApiError::new("can't log in").because(why))
}

/// An authority that the user vouches for, and that verifies the server.
fn authority(wanted: &Login, before: Option<&Context>) -> Result<String, String> {
    let url = &wanted.url;
    let verify = |authority: &str| bundle(url, Security::new(authority, None)?);
    let advise = |why: String| format!("{why}; {}", advice(&why));
    if wanted.fingerprint.is_none() {
        let from_environment = || std::env::var_os(AUTHORITY_VARIABLE).map(PathBuf::from);
        if let Some(file) = wanted.authority.clone().or_else(from_environment) {
            let authority = only_certificates(&read_text(&file)?);
            bundle(url, Security::new(&authority, None)?).map_err(advise)?;
            return Ok(authority);
        }
        if let Some(before) = before.filter(|it| verify(&it.authority).is_ok()) {
            return Ok(before.authority.clone());
        }
    }
    // Only one certificate is taken: an impostor could offer the true one beside its own.
    let mut offered = anchors(&bundle(url, Security::unverified()).map_err(advise)?);
    offered.retain(|it| {
        wanted
            .fingerprint
            .iter()
            .all(|wanted| *wanted == it.fingerprint)
    });
    let mut why = format!("{url} has no authority with this fingerprint: check both");
    for anchor in offered.into_iter().take(ANCHORS_MAX) {
        match verify(&anchor.pem) {
            Ok(_) if wanted.fingerprint.is_some() => return Ok(anchor.pem),
            Ok(_) => return confirm(url, &anchor.fingerprint).map(|()| anchor.pem),
            Err(error) => why = advise(error),
        }
    }
    Err(why)
}

fn advice(why: &str) -> &'static str {
    if why.contains("not valid for name") {
        "use an address that the node's certificate names, or add this one to its [tls] names"
    } else if why.contains("invalid peer certificate") {
        "use the current ca.pem of this cluster, and check this machine's clock"
    } else {
        "check that the node runs, and that this is the address of its [listen] https"
    }
}

fn confirm(url: &str, fingerprint: &str) -> Result<(), String> {
    output::complain(&format!(
        "The authority of {url} has the SHA-256 fingerprint\n  {fingerprint}\n\
         Compare it with what `domain-ctl whoami` shows on a node."
    ));
    if prompt::is_possible()
        && matches!(
            prompt::line("Are they the same? [y/N] ")?.as_str(),
            "y" | "Y" | "yes"
        )
    {
        return Ok(());
    }
    Err("the authority is not confirmed: give --authority FILE or --fingerprint HEX".to_owned())
}

fn credential(wanted: &Login, before: Option<&Context>) -> Result<Proof, String> {
    if let (Some(file), Some(key)) = (&wanted.certificate, &wanted.key) {
        let absolute = |path: &Path| std::path::absolute(path).map_err(|it| it.to_string());
        let (file, key) = (absolute(file)?, absolute(key)?);
        return Ok(Proof::Certificate { file, key });
    }
    let token = match (&wanted.token, &wanted.token_file) {
        (Some(token), _) => token.clone(),
        (None, Some(file)) if file == Path::new("-") => prompt::secret("Token: ")?,
        (None, Some(file)) => read_text(file)?,
        (None, None) => return Proof::from_environment()?.map_or_else(|| ask(before), Ok),
    };
    Ok(Proof::Token(token.trim().to_owned()))
}

fn ask(before: Option<&Context>) -> Result<Proof, String> {
    let token = prompt::secret(match before {
        Some(_) => "Token (leave empty to keep the saved credential): ",
        None => "Token: ",
    })?;
    match (token.as_str(), before) {
        ("", Some(before)) => Ok(before.credential.clone()),
        ("", None) => Err(
            "no token was given: run domain-ctl create token on a node, then use --token-file"
                .to_owned(),
        ),
        _ => Ok(Proof::Token(token)),
    }
}
