//! Opens the page in Chromium, and checks what people see: the most serious problem comes first, no
//! line is wider than the screen, and the browser reports no error.
//!
//! Skipped with a message where Chromium or ChromeDriver is missing. `SCREENSHOTS=DIR` keeps
//! pictures of each page.

mod leases;
mod operation;
mod standbys;

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::{Map, Value, json};

use crate::action_service::tests::{PASSWORD, TestService};
use crate::http_server::tests::start;
use crate::state::tests::scenes::{Scene, scenes};

/// Width and height of a phone, a desk and a wall.
const SCREENS: [(u32, u32); 3] = [(390, 844), (1280, 800), (1920, 1080)];

const TIMEOUT: Duration = Duration::from_secs(60);

/// A rendered page: positions in pixels, texts, and elements with text that does not fit.
const LOOK: &str = "
    const box = (id) => document.getElementById(id)?.getBoundingClientRect();
    const text = (selector) => document.querySelector(selector)?.innerText ?? '';
    const cut = [...document.body.querySelectorAll('*')].filter((it) => it.checkVisibility()
        && (it.getBoundingClientRect().right > innerWidth + 1
            || it.clientWidth > 0 && it.scrollWidth > it.clientWidth + 1));
    return {
        width: document.documentElement.scrollWidth, screen: innerWidth,
        length: document.documentElement.scrollHeight, height: innerHeight,
        headline: text('#headline'), bottom: box('headline').bottom, top: box('headline').top,
        elsewhere: text('#elsewhere'), above: box('elsewhere')?.bottom ?? 0,
        service: text('#services .tile'), services: box('services')?.top,
        node: text('#nodes tbody bdi'), nodes: box('nodes')?.top,
        letters: parseFloat(getComputedStyle(document.querySelector('#headline .what')).fontSize),
        cut: cut.map((it) => `${it.tagName} ${it.id} ${it.innerText}`),
    };";

/// The texts with the least contrast to their background, as `ratio: text`. WCAG 2 requires 4.5.
const FAINT: &str = "
    const channels = (color) => color.match(/[0-9.]+/g).map(Number);
    const luminance = (color) => {
        const [r, g, b] = channels(color).map((it) => it / 255)
            .map((it) => it <= 0.04045 ? it / 12.92 : ((it + 0.055) / 1.055) ** 2.4);
        return 0.2126 * r + 0.7152 * g + 0.0722 * b;
    };
    const behind = (element) => {
        const color = element ? getComputedStyle(element).backgroundColor : 'rgb(255, 255, 255)';
        return channels(color)[3] === 0 ? behind(element.parentElement) : color;
    };
    const faint = [];
    for (const element of document.body.querySelectorAll('*')) {
        const text = [...element.childNodes].filter((it) => it.nodeType === Node.TEXT_NODE)
            .map((it) => it.data.trim()).join(' ').trim();
        if (!text || !element.checkVisibility()) continue;
        const [low, high] = [getComputedStyle(element).color, behind(element)].map(luminance)
            .sort((a, b) => a - b);
        const ratio = (high + 0.05) / (low + 0.05);
        if (ratio < 4.5) faint.push(`${ratio.toFixed(1)}: ${text}`);
    }
    return faint;";

fn program(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    std::env::split_paths(&path).map(|dir| dir.join(name)).find(|file| file.is_file())
}

/// A session of a browser, controlled over the WebDriver protocol.
struct Browser {
    driver: Child,
    /// Stays open: the driver would end when it writes to a closed pipe.
    _output: BufReader<ChildStdout>,
    at: SocketAddr,
    session: String,
    /// Removed at the end.
    _profile: tempfile::TempDir,
}

impl Browser {
    fn start() -> Self {
        let programs = program("chromedriver").zip(program("chromium"));
        let (driver, chromium) =
            kit::need_ok(programs.ok_or("apt install chromium chromium-driver"));
        let profile = tempfile::tempdir().expect("the temporary directory is writable");
        let mut driver = Command::new(driver)
            .arg("--port=0")
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn()
            .expect("it is a program");
        let mut output = BufReader::new(driver.stdout.take().expect("it is a pipe"));
        let port = output.by_ref().lines().map_while(Result::ok).find_map(|line| {
            let port = line.rsplit_once(" on port ")?.1.trim_end_matches('.').parse().ok();
            // The first line repeats the option.
            port.filter(|port: &u16| *port > 0)
        });
        let at = SocketAddr::from(([127, 0, 0, 1], port.expect("it prints its port")));
        let mut flags = vec![
            "--headless".to_owned(),
            "--disable-gpu".to_owned(),
            "--disable-quic".to_owned(),
            "--no-first-run".to_owned(),
            "--disable-background-networking".to_owned(),
            "--disable-component-update".to_owned(),
            "--disable-sync".to_owned(),
            "--hide-scrollbars".to_owned(),
            format!("--user-data-dir={}", profile.path().display()),
        ];
        if std::fs::metadata("/proc/self")
            .is_ok_and(|it| std::os::unix::fs::MetadataExt::uid(&it) == 0)
        {
            // Chromium refuses to run as root with its sandbox.
            flags.push("--no-sandbox".to_owned());
        }
        let options = json!({ "binary": chromium, "args": flags });
        let wanted = json!({
            "capabilities": { "alwaysMatch": {
                "goog:chromeOptions": options, "goog:loggingPrefs": { "browser": "ALL" },
                "acceptInsecureCerts": true
            } }
        });
        let mut browser =
            Self { driver, _output: output, at, session: String::new(), _profile: profile };
        let session = browser.ask("POST", "", &wanted);
        browser.session = format!("/{}", session["sessionId"].as_str().expect("it has an id"));
        browser
    }

    /// Sends a WebDriver command and returns its value.
    fn ask(&self, method: &str, command: &str, body: &Value) -> Value {
        let value = self.try_ask(method, command, body);
        assert!(value["error"].is_null(), "{command}: {value}");
        value
    }

    /// The reply may be an error.
    fn try_ask(&self, method: &str, command: &str, body: &Value) -> Value {
        let mut stream = TcpStream::connect(self.at).expect("the driver listens");
        stream.set_read_timeout(Some(TIMEOUT)).expect("it is not zero");
        let body = if method == "POST" { body.to_string() } else { String::new() };
        let request = format!(
            "{method} /session{}{command} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\
             content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
            self.session,
            body.len()
        );
        stream.write_all(request.as_bytes()).expect("it reads");
        let mut answer = BufReader::new(stream);
        let mut length = 0;
        loop {
            let mut line = String::new();
            answer.read_line(&mut line).expect("it replies in time");
            let header = line.trim().to_ascii_lowercase();
            match header.strip_prefix("content-length:") {
                Some(size) => length = size.trim().parse().expect("it is a number"),
                None if header.is_empty() => break,
                None => {}
            }
        }
        let mut body = vec![0; length];
        answer.read_exact(&mut body).expect("the reply is complete");
        let mut reply: Value = serde_json::from_slice(&body).expect("it is JSON");
        reply["value"].take()
    }

    /// Opens the page on a screen of this size.
    fn open(&self, address: &str, width: u32, height: u32) -> Value {
        self.resize(width, height);
        self.go(address);
        self.run(LOOK)
    }

    fn go(&self, address: &str) {
        let _ = self.ask("POST", "/url", &json!({ "url": address }));
    }

    fn run(&self, script: &str) -> Value {
        self.ask("POST", "/execute/sync", &json!({ "script": script, "args": [] }))
    }

    /// Waits until the page shows a text.
    fn wait_for(&self, text: &str) {
        self.wait_until(&format!("document.body.innerText.includes({})", json!(text)));
    }

    /// Waits until an expression of JavaScript is true.
    fn wait_until(&self, condition: &str) {
        let script = format!(
            "const [done] = arguments; \
             const look = () => ({condition}) ? done() : setTimeout(look, 50); look()"
        );
        let request = json!({ "script": script, "args": [] });
        // The script ends with an error if the browser loads the next page in the meantime.
        let is_shown = |_| self.try_ask("POST", "/execute/async", &request)["error"].is_null();
        assert!((0..4).any(is_shown), "{condition}: {}", self.text());
    }

    fn text(&self) -> String {
        self.run("return document.body.innerText").as_str().expect("it is a text").to_owned()
    }

    /// Path of the commands for the first element that matches.
    fn element(&self, selector: &str) -> String {
        let found = json!({ "using": "css selector", "value": selector });
        let found = self.ask("POST", "/element", &found);
        let id = found.as_object().and_then(|it| it.values().next()?.as_str());
        format!("/element/{}", id.expect("it has an id"))
    }

    /// Clicks like a user, and waits for the next page.
    fn click(&self, selector: &str) {
        // An update of the page may replace the element between the search and the click.
        let click =
            |_| self.try_ask("POST", &format!("{}/click", self.element(selector)), &json!({}));
        let reply = (0..10).map(click).find(|it| it["error"] != "stale element reference");
        assert!(reply.as_ref().is_some_and(|it| it["error"].is_null()), "{selector}: {reply:?}");
    }

    fn enter(&self, selector: &str, text: &str) {
        let keys = json!({ "text": text });
        let _ = self.ask("POST", &format!("{}/value", self.element(selector)), &keys);
    }

    fn resize(&self, width: u32, height: u32) {
        // Windows have a minimum width of 500 pixels, but phones do not.
        let params = json!({
            "width": width, "height": height, "deviceScaleFactor": 1, "mobile": false
        });
        self.devtools("Emulation.setDeviceMetricsOverride", &params);
    }

    fn errors(&self) -> Vec<String> {
        let log = self.ask("POST", "/se/log", &json!({ "type": "browser" }));
        let entries = log.as_array().cloned().unwrap_or_default();
        let text = |entry: &Value| entry["message"].as_str().unwrap_or_default().to_owned();
        // Browsers ask for an icon, and there is none.
        entries.iter().map(text).filter(|text| !text.contains("favicon.ico")).collect()
    }

    fn devtools(&self, command: &str, params: &Value) {
        let command = json!({ "cmd": command, "params": params });
        let _ = self.ask("POST", "/goog/cdp/execute", &command);
    }

    fn select_colors(&self, scheme: &str) {
        let features = json!([{ "name": "prefers-color-scheme", "value": scheme }]);
        self.devtools("Emulation.setEmulatedMedia", &json!({ "features": features }));
    }

    /// Keeps a picture. That of a dead service is also kept in dark colors, and as color-blind
    /// people see it.
    fn keep_picture(&self, name: &str) {
        let Some(dir) = std::env::var_os("SCREENSHOTS") else { return };
        let variants = if name.starts_with("dead-service") { usize::MAX } else { 1 };
        for scheme in ["light", "dark"].into_iter().take(variants) {
            self.select_colors(scheme);
            for sight in ["none", "deuteranopia", "protanopia"].into_iter().take(variants) {
                let sight_params = json!({ "type": sight });
                self.devtools("Emulation.setEmulatedVisionDeficiency", &sight_params);
                let picture = self.ask("GET", "/screenshot", &Value::Null);
                let file = Path::new(&dir).join(format!("{name}-{scheme}-{sight}.png.base64"));
                let text = picture.as_str().expect("it is a text");
                std::fs::write(file, text).expect("the directory is writable");
            }
        }
        self.devtools("Emulation.setEmulatedVisionDeficiency", &json!({ "type": "none" }));
        self.select_colors("light");
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        if !self.session.is_empty() && !std::thread::panicking() {
            let _ = self.ask("DELETE", "", &Value::Null);
        }
        // The browser would outlive its driver.
        let group = i32::try_from(self.driver.id()).ok().and_then(Pid::from_raw);
        let _ = group.map(|group| kill_process_group(group, Signal::KILL));
        let _ = self.driver.wait();
    }
}

/// Addresses of the questions that the page offers, one for each kind of action.
const QUESTIONS: &str = "
    const all = [...document.querySelectorAll('a[href^=act]')].map((it) => it.href);
    return Object.fromEntries(all.map((it) => [new URL(it).searchParams.get('do'), it]));";

/// Logs in, looks at the questions of all actions, confirms that the lost node is off, and logs
/// out. `address` is the page of a lost node, `dead` that of a dead service, and `clone` has one.
fn operate(browser: &Browser, [address, dead, clone]: [&str; 3]) {
    let look = |name: &str| {
        for (width, height) in SCREENS {
            browser.resize(width, height);
            browser.keep_picture(&format!("{name}-{width}"));
            let script = "return document.documentElement.scrollWidth <= innerWidth";
            assert_eq!(browser.run(script), true, "{name} at {width}");
            assert_eq!(browser.run(FAINT), json!([]), "{name} at {width}");
        }
    };
    let mut questions = Map::new();
    for (name, address) in
        [("operator-dead-service", dead), ("operator-clone", clone), ("operator", address)]
    {
        browser.resize(SCREENS[0].0, SCREENS[0].1);
        browser.go(address);
        browser.click("#access a");
        browser.enter("#password", PASSWORD);
        look("log-in");
        browser.click("form button");
        browser.wait_for("Log out");
        look(name);
        questions.extend(browser.run(QUESTIONS).as_object().cloned().expect("it is an object"));
    }
    for (name, service) in [("service", "vm:build"), ("clone", "clone:cache")] {
        browser.go(&format!("{clone}service?name={service}"));
        browser.wait_for("Rules");
        look(&format!("details-{name}"));
    }
    for (action, address) in &questions {
        browser.go(address.as_str().expect("it is an address"));
        look(&format!("question-{action}"));
    }
    let mut actions: Vec<&String> = questions.keys().collect();
    actions.sort();
    assert_eq!(
        actions,
        ["confirm", "maintenance", "move", "restart", "standby", "start", "stop", "unstandby"]
    );
    browser.go(address);
    browser.click("#operator a");
    browser.click("input[name=sure]");
    browser.click("form button");
    browser.wait_for("<fence><confirm><--><iscsi3>");
    look("result");
    browser.click("#access button");
    browser.wait_for("Log in");
    assert_eq!(browser.run("return document.body.innerText.includes('Log out')"), false);
}

#[tokio::test]
#[ignore = "package chromium"]
async fn the_most_serious_problem_is_seen_first() {
    let service = TestService::start().await;
    let mut pages = Vec::new();
    for mut scene in scenes() {
        let at = start(std::mem::take(&mut scene.state), &service.dir).await;
        pages.push((format!("http://{at}/"), scene));
    }
    let check = move || {
        let browser = Browser::start();
        let mut wrong = Vec::new();
        for (address, scene) in &pages {
            for ((width, height), query) in
                SCREENS.into_iter().flat_map(|it| [(it, ""), (it, "?wall")])
            {
                let seen = browser.open(&format!("{address}{query}"), width, height);
                let name = format!("{}-{width}{}", scene.name, query.replace('?', "-"));
                browser.keep_picture(&name);
                let mut faults = faults(scene, &seen);
                if width == 1920 && !query.is_empty() && scene.name != "hostile" {
                    let fits = seen["length"].as_f64() <= seen["height"].as_f64();
                    let is_large = seen["letters"].as_f64() >= Some(48.0);
                    faults.extend((!fits).then_some("nobody scrolls a wall"));
                    faults.extend((!is_large).then_some("small letters"));
                }
                wrong.extend((!faults.is_empty()).then(|| format!("{name}: {faults:?} {seen}")));
                for scheme in ["dark", "light"] {
                    browser.select_colors(scheme);
                    let faint = browser.run(FAINT);
                    wrong
                        .extend((faint != json!([])).then(|| format!("{name}, {scheme}: {faint}")));
                }
            }
        }
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
        let page = |name: &str| {
            let page = pages.iter().find(|(_, scene)| scene.name == name);
            page.expect("it is a scene").0.as_str()
        };
        operate(&browser, ["failed-fencing", "dead-service", "clone"].map(page));
        assert_eq!(browser.errors(), Vec::<String>::new());
    };
    tokio::task::spawn_blocking(check).await.expect("all pages are fine");
}

/// Finds the faults of a page: the most serious problem has to come first, and no text may be cut
/// off or wider than the screen.
fn faults(scene: &Scene, seen: &Value) -> Vec<&'static str> {
    let number = |key: &str| seen[key].as_f64().expect("it is a number");
    let text = |key: &str| seen[key].as_str().expect("it is a text").replace('\n', " ");
    let order = ["above", "top", "bottom", "services", "nodes"].map(number);
    let elsewhere = text("elsewhere");
    let all = [
        (number("width") <= number("screen"), "wider than the screen"),
        (seen["cut"] == json!([]), "text is cut off"),
        (text("headline").contains(scene.first), "another headline"),
        (elsewhere.contains(scene.elsewhere), "another cluster above the headline"),
        (elsewhere.is_empty() == scene.elsewhere.is_empty(), "a cluster above the headline"),
        (text("service").starts_with(scene.service), "another service comes first"),
        (text("node").starts_with(scene.node), "another node comes first"),
        (order.is_sorted(), "another order"),
        (number("bottom") < number("height"), "the headline is longer than the screen"),
    ];
    all.into_iter().filter(|(fine, _)| !fine).map(|(_, fault)| fault).collect()
}
