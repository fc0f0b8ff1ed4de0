//! Checks that the documented command lines of Warren's programs parse, and that the `make` targets exist.

use std::process::Command;
use std::{fs, iter};

use clap::Parser;
use warren_muc_node::cmd::Cli;
use warren_testkit::node::program;

use super::markdown::{Page, assert_no_problems, repository};

/// Words that may precede the name of a program.
const PREFIXES: [&str; 5] = ["$", "sudo", "until", "do", "time"];

fn invalid_commands(page: &Page) -> Vec<String> {
    let blocks = page.blocks.iter().filter(|block| ["", "sh", "bash", "console"].contains(&block.language.as_str()));
    // Of the inline code spans, check only `make` commands. Spans that name other programs are usually not complete
    // command lines.
    let inline_make = page.code_spans().filter(|span| span.starts_with("make "));
    let mut problems = Vec::new();
    for script in blocks.map(|block| block.text.as_str()).chain(inline_make) {
        let mut store_is_set = script.contains("WARREN_STORE=") || script.contains("kubectl exec");
        for command in script.replace("\\\n", " ").lines().flat_map(split_commands) {
            store_is_set |= command == [".", "warren/env"];
            if let Err(error) = check(&command, store_is_set) {
                problems.push(format!("{}: {error}", command.join(" ")));
            }
        }
    }
    problems
}

/// Splits a line into simple commands, without comments, redirections, prefixes and variable assignments.
fn split_commands(line: &str) -> Vec<Vec<&str>> {
    let code = line.split(" #").next().unwrap_or(line);
    // ` -- ` precedes the command that `kubectl exec` runs.
    let commands = code.split(['|', ';', '&']).flat_map(|command| command.split(" -- "));
    commands
        .map(|command| {
            let words = split_words(command).skip_while(|word| PREFIXES.contains(word) || word.contains('='));
            words.take_while(|word| !word.contains(['<', '>'])).map(|word| word.trim_matches(['\'', '"'])).collect()
        })
        .collect()
}

/// Splits a command at the spaces outside double quotes.
fn split_words(command: &str) -> impl Iterator<Item = &str> {
    let mut quoted = false;
    let is_separator = move |c: char| {
        quoted ^= c == '"';
        c.is_whitespace() && !quoted
    };
    command.split(is_separator).filter(|word| !word.is_empty())
}

fn check(command: &[&str], store_is_set: bool) -> Result<(), String> {
    let Some((path, args)) = command.split_first() else { return Ok(()) };
    match (path.rsplit('/').next().unwrap_or(path), args) {
        ("muc-node", _) => check_muc_node(args, store_is_set),
        ("kubectl", ["warren", args @ ..]) => check_with_help("kubectl-warren", args),
        (name @ ("warren-talk" | "warren-operator"), _) => check_with_help(name, args),
        ("make", _) => check_make(args),
        _ => Ok(()),
    }
}

fn check_muc_node(args: &[&str], store_is_set: bool) -> Result<(), String> {
    let store = (store_is_set && !args.contains(&"--store")).then_some("--store=sqlite:rooms.db");
    match Cli::try_parse_from(iter::once("muc-node").chain(args.iter().copied()).chain(store)) {
        // clap also returns the output of `--help` and `--version` as an error.
        Err(error) if error.use_stderr() => Err(error.to_string()),
        _ => Ok(()),
    }
}

/// Checks the arguments for a program whose parser is in another package. The program is run with `--help` appended,
/// which makes it parse `args` and exit without acting on them. This does not detect a missing required argument.
fn check_with_help(name: &str, args: &[&str]) -> Result<(), String> {
    let program = program(name, args.iter().copied()).unwrap();
    let output = Command::new(program.name).args(program.args).arg("--help").output().unwrap();
    if output.status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&output.stderr).into_owned()) }
}

fn check_make(args: &[&str]) -> Result<(), String> {
    let makefile = fs::read_to_string(repository().join("Makefile")).unwrap();
    for arg in args.iter().filter(|arg| !arg.starts_with('-')) {
        let exists = match arg.split_once('=') {
            Some((variable, _)) => makefile.contains(variable),
            None => makefile.lines().any(|line| line.split_once(':').is_some_and(|(target, _)| target == *arg)),
        };
        if !exists {
            return Err(format!("the Makefile has no target or variable for {arg}"));
        }
    }
    Ok(())
}

#[test]
fn commands_parse_and_make_targets_exist() {
    assert_no_problems(invalid_commands);
}

#[test]
fn invalid_commands_are_reported() {
    for command in [
        "sudo muc-node check DIR \\\n  --absent",
        "until muc-node log --store sqlite:rooms.db | grep x; do sleep 1; done",
        "kubectl exec deploy/chat -- /usr/bin/muc-node absent",
        "WARREN_PASSWORD=secret warren-talk --timeout soon",
        "kubectl warren absent",
        "make absent",
        "make test ABSENT=1",
    ] {
        let page = Page::parse("page.md", &format!("```sh\n{command}\n```\n"));
        assert_eq!(invalid_commands(&page).len(), 1, "{command}");
    }
}
