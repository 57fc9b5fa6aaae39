//! Rules. Their commands run on this machine, in a folder of the test.

use crate::sites::*;
use isthmus_applications::rules::{Names, Rules};
use isthmus_resources::definitions;
use serde_json::{Value, json};
use std::fs;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tempfile::TempDir;

const PATIENT: Duration = Duration::from_secs(60);

struct Application {
    site: Site,
    folder: TempDir,
}

impl Application {
    /// With the running pods db-0, db-1 and web-0, and the pending pod db-2.
    fn start() -> Application {
        let pod = |name: &str, phase: &str| {
            let containers = ["main", "tools"].map(|name| json!({"name": name, "image": "i"}));
            json!({
                "apiVersion": "v1", "kind": "Pod",
                "metadata": {"name": name, "namespace": "blue", "labels": {"app": name.split('-').next()}},
                "spec": {"containers": containers},
                "status": {"phase": phase},
            })
        };
        let site = Site::with(&["db-0", "db-1", "web-0"].map(|name| pod(name, "Running")));
        site.add(&[pod("db-2", "Pending"), json!(definitions().last())]);
        let folder = tempfile::tempdir().expect("a folder");
        Application { site, folder }
    }

    /// Stores the rules "pre" and "post", whose commands run in the folder, and reads them back.
    fn rules(&self, pre: Value, post: Value, timeout: Duration) -> Result<Rules, String> {
        for (name, mut items) in [("pre", pre), ("post", post)] {
            let actions = (items.as_array_mut().into_iter().flatten())
                .flat_map(|item| item["actions"].as_array_mut().into_iter().flatten());
            for action in actions {
                let command = action["value"].as_str().unwrap_or_default();
                action["value"] = format!("cd {}; {command}", self.folder.path().display()).into();
            }
            self.site.add(&[json!({
                "apiVersion": "stork.libopenstorage.org/v1alpha1", "kind": "Rule",
                "metadata": {"name": name, "namespace": "blue"}, "rules": items,
            })]);
        }
        let names = Names {
            namespace: "blue",
            pre: "pre",
            post: "post",
        };
        let namespaces = ["blue".to_owned()];
        wait(Rules::read(&self.site.cluster, names, &namespaces, timeout))
            .map_err(|it| it.to_string())
    }

    /// Takes the lines that a pod's commands have written.
    fn lines(&self, pod: &str) -> String {
        let file = self.folder.path().join(pod);
        let text = fs::read_to_string(&file).unwrap_or_default();
        drop(fs::remove_file(file));
        text.trim().replace('\n', ", ")
    }
}

fn command(value: &str) -> Value {
    json!({"type": "command", "value": value})
}

fn background(value: &str) -> Value {
    json!({"type": "command", "value": value, "background": true})
}

fn on_db(actions: &[Value]) -> Value {
    json!([{"podSelector": {"app": "db"}, "actions": actions}])
}

#[test]
fn commands_run_in_order_in_the_selected_pods_and_locks_last_until_the_release() {
    let application = Application::start();
    let single = json!({"type": "command", "value": "echo once >>$POD", "runInSinglePod": true});
    let lock = background("echo lock >>$POD; sh -c 'exec ${WAIT_CMD}' >&-; echo unlock >>$POD");
    let pre = json!([
        {"podSelector": {"app": "db"}, "actions": [command("echo $CONTAINER >>$POD"), single, lock]},
        {"podSelector": {"app": "web"}, "container": "tools", "actions": [command("echo $CONTAINER >>$POD")]},
        {"podSelector": {"app": "typo"}, "actions": [command("false")]},
    ]);
    let post = on_db(&[command("echo post >>$POD; head -c 300000 /dev/zero")]);
    let mut rules = application.rules(pre, post, PATIENT).expect("valid rules");
    let lines = || ["db-0", "db-1", "db-2", "web-0"].map(|pod| application.lines(pod));

    wait(rules.quiesce()).expect("every command works");
    assert_eq!(lines(), ["main, once, lock", "main, lock", "", "tools"]);
    wait(rules.resume()).expect("every command works");
    assert_eq!(lines(), ["unlock, post", "unlock, post", "", ""]);
    let warning = "preExecRule pre, rules[2]: no running pod matches its podSelector";
    assert_eq!(rules.warnings, [warning]);
}

#[test]
fn a_failure_ends_the_pre_rule_but_not_the_post_rule() {
    let application = Application::start();
    let fails = command("[ $POD = db-1 ] || { echo no such table; exit 3; }");
    let lock = background("${WAIT_CMD}; echo unlock >>$POD");
    let pre = on_db(&[lock, fails.clone(), command("echo late >>$POD")]);
    let post = on_db(&[fails, command("echo post >>$POD")]);
    let mut rules = application.rules(pre, post, PATIENT).expect("valid rules");
    assert_eq!(
        [wait(rules.quiesce()), wait(rules.resume())]
            .map(|it| it.expect_err("it fails").to_string()),
        [
            "preExecRule pre, rules[0].actions[1] in pod blue/db-0: exit code 3: no such table",
            "postExecRule post, rules[0].actions[0] in pod blue/db-0: exit code 3: no such table"
        ]
    );
    assert_eq!(
        ["db-0", "db-1"].map(|pod| application.lines(pod)),
        ["unlock, post"; 2]
    );
}

#[test]
fn a_lock_ends_with_its_connection_or_its_time_and_one_that_ended_early_is_a_failure() {
    let application = Application::start();
    let lock = || on_db(&[background("${WAIT_CMD}; echo unlock >>$POD")]);
    let until_unlocked = || {
        for pod in ["db-0", "db-1"] {
            let pause = || std::thread::park_timeout(Duration::from_millis(100));
            assert!((0..300).any(|_| {
                pause();
                application.lines(pod) == "unlock"
            }));
        }
    };
    let mut rules = application
        .rules(lock(), json!([]), PATIENT * 5)
        .expect("valid rules");
    wait(rules.quiesce()).expect("the locks are taken");
    drop(rules);
    until_unlocked();

    let mut rules = application
        .rules(lock(), json!([]), Duration::from_secs(5))
        .expect("valid rules");
    wait(rules.quiesce()).expect("the locks are taken");
    until_unlocked();
    let error = wait(rules.resume())
        .expect_err("the locks did not last")
        .to_string();
    assert!(
        error.ends_with("stopped waiting before the volumes were done"),
        "{error}"
    );

    for (action, timeout, end) in [
        (
            background("true || ${WAIT_CMD}"),
            PATIENT,
            "ended without calling ${WAIT_CMD}",
        ),
        (
            background("echo denied; exit 2; ${WAIT_CMD}"),
            PATIENT,
            "exit code 2: denied",
        ),
        (
            command("sleep 3"),
            Duration::from_secs(1),
            "timed out after 1s (the operator's --rule-timeout)",
        ),
    ] {
        let mut rules = application
            .rules(on_db(&[action]), json!([]), timeout)
            .expect("valid rules");
        let error = wait(rules.quiesce()).expect_err(end).to_string();
        assert!(error.ends_with(end), "{error}");
    }
}

#[test]
fn both_rules_are_checked_before_any_command_runs() {
    let application = Application::start();
    let fine = command("true");
    for (pre, post, flaw) in [
        (
            json!({"value": "true"}),
            fine.clone(),
            "preExecRule pre, rules[0].actions[0]: its type",
        ),
        (background("true"), fine.clone(), "must call ${WAIT_CMD}"),
        (
            command("${WAIT_CMD}"),
            fine.clone(),
            "needs background: true",
        ),
        (
            fine.clone(),
            background("${WAIT_CMD}"),
            "only a preExecRule",
        ),
    ] {
        let error = application
            .rules(on_db(&[pre]), on_db(&[post]), PATIENT)
            .expect_err(flaw);
        assert!(error.contains(flaw), "{error}");
    }
    let names = Names {
        namespace: "blue",
        pre: "pre",
        post: "gone",
    };
    let missing = wait(Rules::read(&application.site.cluster, names, &[], PATIENT));
    assert_eq!(
        missing.expect_err("there is no such rule").to_string(),
        "postExecRule gone does not exist; create the Rule in namespace blue"
    );
}

#[test]
fn the_post_rule_outlasts_an_outage_and_finds_the_locked_pod_even_if_it_is_terminating() {
    let application = Application::start();
    let site = &application.site;
    let once = |word: &str| {
        on_db(&[
            json!({"type": "command", "value": format!("echo {word} >>$POD"), "runInSinglePod": true}),
        ])
    };
    let mut rules = application
        .rules(once("lock"), once("unlock"), PATIENT)
        .expect("valid rules");
    site.report("Pod", "db-0", json!({"phase": "Pending"}));
    wait(rules.quiesce()).expect("the command works");
    site.report("Pod", "db-0", json!({"phase": "Running"}));
    site.change(
        "Pod",
        "db-1",
        json!({"metadata": {"finalizers": ["example.com/locked"]}}),
    );
    site.delete("Pod", "blue", "db-1").expect("the pod exists");
    let refused = AtomicUsize::new(0);
    let _outage = site.fail(503, move |_| refused.fetch_add(1, Ordering::SeqCst) < 12);
    wait(rules.resume()).expect("the command works");
    assert_eq!(
        ["db-0", "db-1"].map(|pod| application.lines(pod)),
        ["", "lock, unlock"]
    );
}
