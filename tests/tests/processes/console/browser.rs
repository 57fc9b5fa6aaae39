//! A headless Chromium, driven over WebDriver.

use crate::processes::rounds::SOON;
use base64::Engine;
use rustix::process::{Pid, Signal, geteuid, kill_process};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::Duration;
use tempfile::TempDir;
use tests::cluster::Cluster;
use tests::patience::within;
use tests::{Node, binaries, scratch, tool};

/// WebDriver's codes of keys.
pub const ENTER: &str = "\u{e007}";
pub const ESCAPE: &str = "\u{e00c}";
const TAB: &str = "\u{e004}";
const SELECT_ALL: &str = "\u{e009}a\u{e000}";
const LIFETIME: Duration = Duration::from_secs(450);
/// Chromium must reach nothing but the cluster.
const FLAGS: &str = "--headless --disable-gpu --disable-quic --no-first-run --disable-background-networking \
    --disable-component-update --disable-sync --no-proxy-server";
const RESOLVER: &str = "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.*";

/// Where the page is shown.
#[derive(Clone, Copy, Debug)]
pub enum Screen {
    Desk,
    Phone,
}

pub struct Browser {
    driver: Child,
    session: String,
    screen: Screen,
    _home: TempDir,
}

impl Browser {
    /// One that trusts this authority, imported as a user would.
    pub fn start(screen: Screen, authority: &Path) -> Browser {
        let home = scratch::folder(false);
        let store = home.path().join(".pki/nssdb");
        std::fs::create_dir_all(&store).unwrap();
        let (store, file) = (
            format!("sql:{}", store.display()),
            authority.to_str().unwrap(),
        );
        tool::run("certutil", &["-d", &store, "-N", "--empty-password"]);
        tool::run(
            "certutil",
            &["-d", &store, "-A", "-t", "C,,", "-n", "isthmus", "-i", file],
        );
        let mut driver = tool::command(None, LIFETIME, "chromedriver");
        driver
            .arg("--port=0")
            .env("HOME", home.path())
            .env("TMPDIR", home.path())
            .env_remove("XDG_CONFIG_HOME");
        let mut driver = driver.stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(driver.stdout.as_mut().unwrap()).lines();
        let port = lines.find_map(|line| {
            Some(
                line.ok()?
                    .split_once("successfully on port ")?
                    .1
                    .replace('.', ""),
            )
        });
        let mut browser = Browser {
            driver,
            session: format!("http://127.0.0.1:{}/session", port.unwrap()),
            screen,
            _home: home,
        };
        let mut flags: Vec<&str> = FLAGS.split_whitespace().chain([RESOLVER]).collect();
        flags.extend(geteuid().is_root().then_some("--no-sandbox"));
        let wanted =
            json!({"goog:chromeOptions": {"args": flags}, "goog:loggingPrefs": {"browser": "ALL"}});
        let opened = browser.post("", &json!({"capabilities": {"alwaysMatch": wanted}}));
        browser.session += &format!("/{}", opened.unwrap()["sessionId"].as_str().unwrap());
        browser.resize(screen);
        browser
    }

    fn resize(&self, screen: Screen) {
        let (width, height) = match screen {
            Screen::Desk => (1280, 800),
            Screen::Phone => (360, 740),
        };
        let size =
            json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false});
        self.devtools("Emulation.setDeviceMetricsOverride", &size);
    }

    pub fn open(&self, url: &str) {
        self.post("/url", &json!({"url": url})).unwrap();
    }

    pub fn log_in(&self, token: &str) {
        self.fill("token", &format!("{token}{ENTER}"));
    }

    /// What a script returns.
    pub fn run(&self, script: &str) -> Value {
        let call = json!({"script": script, "args": []});
        self.post("/execute/sync", &call).unwrap()
    }

    /// The visible text of all that matches a CSS selector.
    pub fn text(&self, selector: &str) -> String {
        let all = format!("[...document.querySelectorAll({})]", json!(selector));
        let text = self.run(&format!(
            "return {all}.map((it) => it.innerText).join('\\n')"
        ));
        text.as_str().unwrap().to_owned()
    }

    /// Waits until these words are shown there.
    #[track_caller]
    pub fn sees(&self, selector: &str, words: &str) {
        let seen = within(SOON * 2, || {
            self.text(selector).contains(words).then_some(())
        });
        assert!(
            seen.is_some(),
            "no '{words}' in {selector}:\n{}\n{:?}",
            self.text("body"),
            self.complaints()
        );
    }

    /// Clicks the first button or link whose text is this, in the open dialog if there is one.
    #[track_caller]
    pub fn click(&self, label: &str) {
        let control = control(label);
        let path = format!("//dialog//{control} | //body[not(.//dialog)]//{control}");
        self.act(&path, "click", &json!({}));
    }

    /// The same in the first table row that has these words.
    #[track_caller]
    pub fn click_in_row(&self, words: &str, label: &str) {
        let path = format!("//tr[contains(., '{words}')]//{}", control(label));
        self.act(&path, "click", &json!({}));
    }

    /// Runs the open dialog's command in a shell, with more words at its end. It must succeed.
    #[track_caller]
    pub fn run_command(&self, cluster: &Cluster, more: &str) {
        let folder = binaries::domain_ctl().with_file_name("");
        let shown = self.text("dialog .same code");
        let command = format!("PATH={}; {shown} {more}", folder.display());
        let api = format!("http://{}", cluster.addresses(Node::A1).api());
        let mut shell = tool::command(None, SOON, "sh");
        let said = shell
            .env("ISTHMUS_API", api)
            .args(["-c", &command])
            .output();
        let said = said.unwrap();
        assert!(said.status.success(), "{command}: {said:?}");
    }

    /// Replaces the text of the input with this name or type.
    #[track_caller]
    pub fn fill(&self, input: &str, text: &str) {
        let path = format!("//input[@name='{input}' or @type='{input}']");
        self.act(
            &path,
            "value",
            &json!({"text": format!("{SELECT_ALL}{text}")}),
        );
    }

    /// Clicks the checkbox with this name or label.
    #[track_caller]
    pub fn tick(&self, input: &str) {
        let path = format!("//input[@name='{input}' or @aria-label='{input}']");
        self.act(&path, "click", &json!({}));
    }

    /// Chooses the option with this value.
    #[track_caller]
    pub fn select(&self, name: &str, value: &str) {
        let path = format!("//select[@name='{name}']/option[@value='{value}']");
        self.act(&path, "click", &json!({}));
        // Unlike a user's click, the driver's sends no input event.
        self.run(&format!(
            "document.querySelector('select[name={name}]').dispatchEvent(new Event('input', {{bubbles: true}}))"
        ));
    }

    pub fn press(&self, key: &str) {
        let strokes = ["keyDown", "keyUp"].map(|kind| json!({"type": kind, "value": key}));
        let keyboard = json!({"actions": [{"type": "key", "id": "keyboard", "actions": strokes}]});
        self.post("/actions", &keyboard).unwrap();
    }

    /// Presses Tab until the control with this text has the focus, then Enter.
    #[track_caller]
    pub fn choose_by_keyboard(&self, label: &str) {
        let is_reached = (0..60).any(|_| {
            self.press(TAB);
            self.run("return document.activeElement.innerText") == label
        });
        assert!(is_reached, "Tab does not lead to '{label}'");
        self.press(ENTER);
    }

    /// Checks what is shown now in both colours, and that no script has failed or broken the content policy.
    #[track_caller]
    pub fn inspect(&self, step: &str) {
        self.inspect_on(self.screen, step);
    }

    /// The same on both screens.
    #[track_caller]
    pub fn inspect_both(&self, step: &str) {
        for screen in [Screen::Phone, Screen::Desk] {
            self.resize(screen);
            self.inspect_on(screen, step);
        }
        self.resize(self.screen);
    }

    #[track_caller]
    fn inspect_on(&self, screen: Screen, step: &str) {
        for colour in ["dark", "light"] {
            let media = json!({"features": [{"name": "prefers-color-scheme", "value": colour}]});
            self.devtools("Emulation.setEmulatedMedia", &media);
            if let Some(folder) = std::env::var_os("ISTHMUS_SCREENSHOTS") {
                let taken = self.devtools(
                    "Page.captureScreenshot",
                    &json!({"captureBeyondViewport": true}),
                );
                let picture =
                    base64::prelude::BASE64_STANDARD.decode(taken["data"].as_str().unwrap());
                let name = format!("{step}-{screen:?}-{colour}.png").to_lowercase();
                std::fs::write(Path::new(&folder).join(name), picture.unwrap()).unwrap();
            }
            assert_eq!(
                self.run(include_str!("inspection.js")),
                json!([]),
                "{step}, {screen:?}, {colour}"
            );
        }
        assert_eq!(self.complaints(), [""; 0], "{step}");
    }

    /// The browser's errors since the last call, but for requests that failed: nodes do die.
    fn complaints(&self) -> Vec<String> {
        let log = self.post("/se/log", &json!({"type": "browser"})).unwrap();
        let lines = log.as_array().unwrap().iter();
        let errors = lines.filter(|it| it["level"] == "SEVERE" && it["source"] != "network");
        errors.map(|it| it["message"].to_string()).collect()
    }

    #[track_caller]
    fn act(&self, path: &str, verb: &str, body: &Value) {
        let mut last = Value::Null;
        let attempt = || {
            let found = self.post("/element", &json!({"using": "xpath", "value": path}))?;
            let id = found.as_object().unwrap().values().next().unwrap();
            self.post(&format!("/element/{}/{verb}", id.as_str().unwrap()), body)
        };
        let done = within(SOON, || attempt().map_err(|error| last = error).ok());
        assert!(
            done.is_some(),
            "{path}: {}\n{}",
            last["message"],
            self.text("body")
        );
    }

    fn devtools(&self, command: &str, parameters: &Value) -> Value {
        let call = json!({"cmd": command, "params": parameters});
        self.post("/goog/cdp/execute", &call).unwrap()
    }

    fn post(&self, path: &str, body: &Value) -> Result<Value, Value> {
        let mut answer = client()
            .post(format!("{}{path}", self.session))
            .send_json(body)
            .unwrap();
        let value = answer.body_mut().read_json::<Value>().unwrap()["value"].take();
        if answer.status().is_success() {
            Ok(value)
        } else {
            Err(value)
        }
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // Either may have ended already. `timeout` passes the signal on to all that it started.
        let _ = client().delete(&self.session).call();
        let _ = kill_process(Pid::from_child(&self.driver), Signal::TERM);
        let _ = self.driver.wait();
    }
}

/// The XPath step to an enabled button or link with this text.
fn control(label: &str) -> String {
    format!("*[self::button or self::a][normalize-space()='{label}'][not(@aria-disabled)]")
}

fn client() -> ureq::Agent {
    let config = ureq::Agent::config_builder()
        .proxy(None)
        .http_status_as_error(false);
    config.timeout_global(Some(SOON * 3)).build().into()
}
