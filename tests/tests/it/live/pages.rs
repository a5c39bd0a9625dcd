//! Tests the documentation: the commands on a page are run on test hosts, and their output must
//! match the page.
//!
//! `tests/regenerate` updates the page instead. Files that a page prints before a command has
//! created them are created from the page.

use std::fs;
use std::path::{Path, PathBuf};

use lab::normalize::normal;
use lab::{Lab, Setup};

/// Directory in the pages. The test replaces it with a temporary one.
const PLACE: &str = "/srv/ldap";

struct Command {
    host: String,
    command: String,
    printed: String,
}

/// Parts of a page.
enum Piece {
    Text(String),
    Command(Command),
}

fn pieces(page: &str) -> Vec<Piece> {
    let mut pieces = Vec::new();
    let mut session = false;
    for line in page.lines() {
        if line.starts_with("```") {
            session = line == "```console";
        }
        let prompt = line.strip_prefix('[').and_then(|rest| rest.split_once("]# "));
        match (session, prompt, pieces.last_mut()) {
            (true, Some((host, command)), _) => pieces.push(Piece::Command(Command {
                host: host.to_owned(),
                command: command.to_owned(),
                printed: String::new(),
            })),
            (true, None, Some(Piece::Command(step))) => step.printed += &format!("{line}\n"),
            (_, _, Some(Piece::Text(text))) => *text += &format!("{line}\n"),
            (_, _, _) => pieces.push(Piece::Text(format!("{line}\n"))),
        }
    }
    pieces
}

/// Runs the commands of a page. Returns the page with the actual output.
fn play(lab: &Lab, page: &str, place: &str) -> String {
    let mut now = String::new();
    for piece in pieces(page) {
        let step = match piece {
            Piece::Text(text) => {
                now += &text;
                continue;
            }
            Piece::Command(step) => step,
        };
        let host = lab.host(&step.host).expect("pages speak of hosts that there are");
        lab.settle();
        let shown = step.command.strip_prefix("cat ").map(|file| file.replace(PLACE, place));
        if let Some(file) = shown.filter(|file| !Path::new(file).exists()) {
            fs::write(file, step.printed.replace(PLACE, place)).expect("the directory is writable");
        }
        let ran = lab.run(host, &step.command.replace(PLACE, place));
        let all = format!("{}{}", ran.stdout, ran.stderr);
        let printed = all.replace(place, PLACE);
        // Output that differs only in times and similar values stays as it is on the page.
        let same = normal(&printed) == normal(&step.printed);
        let printed = if same { &step.printed } else { &printed };
        now += &format!("[{}]# {}\n{printed}", step.host, step.command);
    }
    now
}

#[test]
#[ignore = "root"]
fn commands_in_the_ldap_documentation_print_the_documented_output() {
    kit::need(Path::new("/usr/sbin/slapd").exists(), "apt install slapd");
    let lab = Lab::new(&Setup::new("", 2));
    for host in 0..2 {
        fs::remove_file(lab.home(host).config()).expect("the directory is writable");
    }
    let place = lab.scratch().join("ldap");
    fs::create_dir(&place).expect("the directory is writable");
    let file: PathBuf = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/ldap.md");
    let page = fs::read_to_string(&file).expect("it is checked in");
    let now = play(&lab, &page, &place.display().to_string());
    if std::env::var_os("REGENERATE").is_some() {
        fs::write(&file, now).expect("the file is writable");
        return;
    }
    for (line, (now, page)) in now.lines().zip(page.lines()).enumerate() {
        assert_eq!(now, page, "line {} of {}", line + 1, file.display());
    }
    assert_eq!(now.lines().count(), page.lines().count());
}
