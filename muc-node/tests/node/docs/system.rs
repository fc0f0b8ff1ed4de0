//! Runs the commands of `docs/two-sites-prosody.md` with a real Prosody, and compares their output with the page.

mod arm64;
mod machine;
mod offline;
mod two_machines;

use std::fmt::Write as _;
use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};

use warren_testkit::node::binary;
use warren_testkit::peers::Port;

use super::markdown::{Page, repository};

/// The ports that the page and its example files use. The test replaces them with free ones.
const PORTS: [&str; 4] = ["15222", "15347", "19180", "19181"];
const EXAMPLES: [&str; 3] = ["prosody.cfg.lua", "hq/warren.yaml", "ship/warren.yaml"];
/// Printed after each step, to separate the outputs.
const END_OF_STEP: &str = "--- end of step ---";
const TIME_LIMIT: &str = "25s";

/// One step of the page: a `sh` block with commands, and the following `text` block with their expected output. If no
/// `text` block follows, the commands must print nothing.
struct Step<'a> {
    commands: &'a str,
    expected: &'a str,
}

fn steps(page: &Page) -> Vec<Step<'_>> {
    let mut steps: Vec<Step<'_>> = Vec::new();
    for block in &page.blocks {
        match block.language.as_str() {
            "sh" => steps.push(Step { commands: &block.text, expected: "" }),
            "text" => steps.last_mut().expect("output follows commands").expected = &block.text,
            _ => panic!("this block would not be checked:\n{}", block.text),
        }
    }
    steps
}

/// Whether `line` matches `pattern`, in which `…` stands for any text.
fn matches(pattern: &str, line: &str) -> bool {
    let Some((literal, pattern)) = pattern.split_once('…') else { return pattern == line };
    line.strip_prefix(literal)
        .is_some_and(|rest| (0..=rest.len()).filter_map(|start| rest.get(start..)).any(|rest| matches(pattern, rest)))
}

/// Runs `script` in `dir` with this build's programs on the `PATH`. Returns whether it succeeded, and its output.
fn run_script(script: &str, dir: &Path) -> (bool, String) {
    let programs = Path::new(binary().unwrap()).parent().unwrap();
    let output_path = dir.join("output");
    let output = File::create(&output_path).unwrap();
    // The trap stops the script's background jobs when a command fails. If the time limit expires, `timeout` signals
    // those jobs itself.
    let script = format!("trap 'jobs -p | xargs -r kill' EXIT\n{script}");
    let status = Command::new("timeout")
        .args([TIME_LIMIT, "bash", "-e", "-c", &script])
        .current_dir(dir)
        .env_clear()
        .env("PATH", format!("{}:{}", programs.display(), std::env::var("PATH").unwrap()))
        .env("TMPDIR", dir)
        .stdin(Stdio::null())
        .stdout(output.try_clone().unwrap())
        .stderr(output)
        .status()
        .unwrap();
    (status.success(), fs::read_to_string(output_path).unwrap())
}

#[tokio::test]
async fn two_sites_walk_through_prints_the_documented_output() {
    let free_ports = PORTS.map(|_| Port::reserve().unwrap());
    let with_free_ports = |text: &str| {
        let pairs = PORTS.iter().zip(&free_ports);
        pairs.fold(text.to_owned(), |text, (documented, free)| text.replace(documented, &free.number().to_string()))
    };
    let dir = tempfile::tempdir().unwrap();
    for name in EXAMPLES {
        let file = Path::new("examples/two-sites").join(name);
        let copy = dir.path().join(&file);
        fs::create_dir_all(copy.parent().unwrap()).unwrap();
        fs::write(copy, with_free_ports(&fs::read_to_string(repository().join(file)).unwrap())).unwrap();
    }

    let page = Page::read("docs/two-sites-prosody.md");
    let steps = steps(&page);
    let (build, steps) = steps.split_first().unwrap();
    assert!(build.commands.contains("cargo build"), "only the build step may be skipped:\n{}", build.commands);
    let mut script = String::new();
    for step in steps {
        let _ = writeln!(script, "{}echo '{END_OF_STEP}'", with_free_ports(step.commands));
    }

    let (succeeded, output) = run_script(&script, dir.path());
    assert!(succeeded, "a command failed or timed out (the test needs the packages prosody and curl):\n{output}");
    let outputs: Vec<_> = output.split(END_OF_STEP).map(str::trim).collect();
    assert_eq!(outputs.len(), steps.len() + 1, "{output}");
    for (Step { commands, expected }, actual) in steps.iter().zip(outputs) {
        let same = expected.lines().count() == actual.lines().count()
            && expected.lines().zip(actual.lines()).all(|(pattern, line)| matches(pattern, line));
        assert!(same, "{commands}\nexpected:\n{expected}\nprinted:\n{actual}");
    }
}
