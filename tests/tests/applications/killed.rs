//! Operators that are killed at every stage go on, and call the hook.

use crate::applications::sites::{PATIENT, SCHEDULE, SHELL, Sites, Storage, until};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::{Arc, Mutex, mpsc};
use tests::Node;

#[test]
fn operators_killed_at_every_stage_go_on_and_call_the_hook() {
    let mut sites = Sites::start(Storage::on_loopback());
    let (url, posts) = webhook();
    let calls = tempfile::NamedTempFile::new().unwrap();
    let script =
        r#"echo "$1 $ISTHMUS_SITE $ISTHMUS_ACTION $ISTHMUS_SCHEDULE $ISTHMUS_NAMESPACES" >> "$0""#;
    let hook = json!({"command": [SHELL, "-c", script, calls.path(), "to-{site}"], "url": url + "/moved/{site}"});
    sites.source.patch(
        "MigrationSchedule",
        SCHEDULE,
        &json!({"spec": {"postFailover": hook}}),
    );
    sites
        .destination
        .until("MigrationSchedule", SCHEDULE, "/spec/postFailover", hook);

    for (verb, site, stages) in [
        (
            "failover",
            Node::B1,
            "ScaleDownSource WaitAfterScaleDown LastMileMigration DeactivateSource ScaleUpDestination PostFailover Final",
        ),
        (
            "failback",
            Node::A1,
            "ActivateSource ScaleDownDestination WaitAfterScaleDown LastMileMigration ScaleUpSource PostFailover Final",
        ),
    ] {
        assert_eq!(perform_with_kills(&mut sites, verb).join(" "), stages);
        sites.until_running_at(site);
        // The stage ran twice: before the kill and after it.
        let domain = site.domain();
        let body = json!({"site": domain, "action": verb, "schedule": SCHEDULE, "namespace": "blue", "namespaces": ["blue"]});
        let post = (format!("POST /moved/{domain} HTTP/1.1"), body);
        assert_eq!(posts.try_iter().collect::<Vec<_>>(), [post.clone(), post]);
        let line = format!("to-{domain} {domain} {verb} {SCHEDULE} blue\n");
        assert_eq!(std::fs::read_to_string(&calls).unwrap(), line.repeat(2));
        calls.as_file().set_len(0).unwrap();
    }
    sites.until_home();
    assert_eq!(sites.source.get("Deployment", "web")["spec"]["replicas"], 2);
    sites.finish();
}

/// Kills both operators whenever a stage has done all its work, but has not recorded that. The stages that were entered.
pub fn perform_with_kills(sites: &mut Sites, verb: &str) -> Vec<String> {
    let (entered, held) = (Arc::new(Mutex::new(Vec::new())), Arc::new(Mutex::new(None)));
    let fault = sites.destination.cluster.hang({
        let (entered, held, verb) = (entered.clone(), held.clone(), verb.to_owned());
        move |request| {
            let stage = request.body["status"]["stage"]
                .as_str()
                .unwrap_or_default()
                .to_owned();
            // The action before may still lose its finalizer.
            let is_new = request.resource == "actions"
                && request.name.starts_with(&verb)
                && !stage.is_empty()
                && !entered.lock().unwrap().contains(&stage);
            if is_new {
                *held.lock().unwrap() = Some(stage);
            }
            is_new
        }
    });
    let action = sites.begin(verb);
    let mut stage = String::new();
    while stage != "Final" {
        let is_next = |held: &String| *held != stage;
        stage = until(|| {
            held.lock()
                .unwrap()
                .clone()
                .filter(is_next)
                .ok_or(format!("nothing follows stage '{stage}'"))
        });
        sites.source.kill_operator();
        sites.destination.kill_operator();
        entered.lock().unwrap().push(stage.clone());
        sites.source.restart_operator(&PATIENT);
        sites.destination.restart_operator(&PATIENT);
    }
    assert_eq!(sites.end(&action, "Successful")["reason"], "");
    drop(fault);
    entered.lock().unwrap().clone()
}

/// A server on loopback: its URL, and the first line and the body of each request.
fn webhook() -> (String, mpsc::Receiver<(String, Value)>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let (post, posts) = mpsc::channel();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten().map(BufReader::new) {
            let lines = stream.by_ref().lines().map_while(Result::ok);
            let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            let body = serde_json::Deserializer::from_reader(&mut stream)
                .into_iter()
                .next();
            post.send((head[0].clone(), body.unwrap().unwrap()))
                .unwrap();
            stream
                .get_mut()
                .write_all(b"HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n")
                .unwrap();
        }
    });
    (url, posts)
}
