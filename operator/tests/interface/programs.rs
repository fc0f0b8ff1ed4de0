//! Extracts the parts of Warren's public interface that its programs define: commands, flags, environment variables,
//! metrics and the HTTP routes of the admin listener.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde_json::{Map, Value, json};
use warren_testkit::node;
use warren_testkit::peers::Child;

use super::{entries, names, object, read};

const START_TIMEOUT: Duration = Duration::from_mins(1);

/// Returns a schema for each program of a release, from the help text, routes and metrics saved in `snapshot`.
pub fn released(snapshot: &Path) -> Map<String, Value> {
    let program = |(name, directory): (String, PathBuf)| {
        let mut schema = command_line(&read(&directory.join("help.txt")));
        if directory.join("routes.txt").exists() {
            schema["properties"]["(routes)"] = names(read(&directory.join("routes.txt")).lines());
            schema["properties"]["(metrics)"] = metrics(&read(&directory.join("metrics.txt")));
        }
        (name, schema)
    };
    entries(&snapshot.join("programs")).into_iter().map(program).collect()
}

/// Runs the programs of this build and returns a schema for each. A program cannot list its HTTP routes, so this
/// function requests every route that the snapshot has, and records those that still exist.
pub async fn current(snapshot: &Path) -> Map<String, Value> {
    let directory = tempfile::tempdir().unwrap();
    let store = format!("sqlite:{}", directory.path().join("rooms.db").display());
    // The operator serves its admin routes while it waits for this API server, which never responds.
    let api_server = TcpListener::bind("127.0.0.1:0").unwrap();
    let kubeconfig = directory.path().join("kubeconfig").display().to_string();
    let config = json!({
        "current-context": "test",
        "contexts": [{"name": "test", "context": {"cluster": "test"}}],
        "clusters": [{"name": "test", "cluster": {"server": format!("http://{}", api_server.local_addr().unwrap())}}],
    });
    std::fs::write(&kubeconfig, config.to_string()).unwrap();

    let mut programs = Map::new();
    for (name, serve) in [
        ("muc-node", Some(&["serve", "--store", &store, "--control", "127.0.0.1:0", "--control-plaintext"][..])),
        ("warren-operator", Some(&["--kubeconfig", &kubeconfig])),
        ("kubectl-warren", None),
    ] {
        let mut schema = command_line(&help(name, &[]));
        if let Some(args) = serve {
            let (_child, admin) = start(name, args).await;
            let wanted = read(&snapshot.join("programs").join(name).join("routes.txt"));
            let mut routes = Vec::new();
            for route in wanted.lines() {
                if !matches!(get(admin, route).await.0, 404 | 405) {
                    routes.push(route);
                }
            }
            schema["properties"]["(routes)"] = names(routes);
            schema["properties"]["(metrics)"] = metrics(&get(admin, "/metrics").await.1);
        }
        programs.insert(name.to_owned(), schema);
    }
    programs
}

/// Starts a program and returns the address of its admin listener.
async fn start(name: &str, args: &[&str]) -> (Child, SocketAddr) {
    let args = [args, &["--admin", "127.0.0.1:0", "--log", "info"]].concat();
    let mut child = Child::start(node::program(name, args).unwrap()).unwrap();
    let deadline = Instant::now() + START_TIMEOUT;
    loop {
        if let Some(line) = child.line_with("admin listener") {
            let port =
                line.split_once("127.0.0.1:").and_then(|(_, rest)| rest.split(|c: char| !c.is_ascii_digit()).next());
            return (child, SocketAddr::from(([127, 0, 0, 1], port.expect(&line).parse().unwrap())));
        }
        assert!(child.is_alive() && Instant::now() < deadline, "{}", child.report());
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

async fn get(admin: SocketAddr, path: &str) -> (u16, String) {
    node::get(admin, path).await.unwrap()
}

/// Returns the `--help` output of a command and of all its subcommands. Each page starts with a line such as `$ serve
/// --help`.
fn help(program: &str, command: &[&str]) -> String {
    let program_path = node::program(program, [""; 0]).unwrap().name;
    let output = std::process::Command::new(program_path).args(command).arg("--help").env_clear().output().unwrap();
    assert!(output.status.success(), "{program} {command:?}: {output:?}");
    let page = String::from_utf8(output.stdout).unwrap();
    let mut text = String::new();
    writeln!(text, "$ {}\n{page}", [command, &["--help"]].concat().join(" ")).unwrap();
    let listed = page.lines().skip_while(|line| *line != "Commands:").take_while(|line| !line.is_empty());
    for name in listed.filter_map(|line| line.strip_prefix("  ")?.split(' ').next()) {
        if !matches!(name, "" | "help") {
            text += &help(program, &[command, &[name]].concat());
        }
    }
    text
}

/// Converts the output of [`help`] to a schema with a property for each subcommand and argument.
fn command_line(help: &str) -> Value {
    let mut root = json!({});
    for page in format!("\n{help}").split("\n$ ").skip(1) {
        let (command, page) = page.split_once("--help\n").unwrap();
        *command.split_whitespace().fold(&mut root, |parent, name| &mut parent["properties"][name]) = arguments(page);
    }
    root
}

/// Converts one page of clap's help to a schema with a property for each argument. The property names have the forms
/// `--flag`, `-f`, `$VARIABLE`, and `<1>` for the first positional argument.
fn arguments(page: &str) -> Value {
    let usage = page.lines().find(|line| line.starts_with("Usage:")).unwrap();
    let required = usage.split(' ').filter(|word| word.starts_with("--") || word.starts_with("<--"));
    let mut required: Vec<_> = required.map(str::to_owned).collect();
    let mut entries: Vec<Vec<&str>> = Vec::new();
    for line in page.lines().filter(|line| line.starts_with("  ")) {
        let indentation = line.len() - line.trim_start().len();
        if indentation <= 6 && line.trim_start().starts_with(['-', '<', '[']) {
            entries.push(vec![line.trim()]);
        } else if let Some(entry) = entries.last_mut().filter(|_| indentation > 6) {
            entry.push(line.trim());
        }
    }
    let (mut properties, mut position) = (Map::new(), 0);
    for lines in entries {
        let (head, text) = (lines[0].split("  ").next().unwrap(), lines.join(" "));
        let note = |name: &str| Some(text.split_once(&format!("[{name}: "))?.1.split_once(']')?.0);
        let mut schema = json!({"type": if head.contains(['<', '[']) { "string" } else { "boolean" }});
        if let Some(default) = note("default") {
            schema["default"] = default.into();
        }
        let described = lines.iter().skip_while(|line| **line != "Possible values:");
        let described = described.filter_map(|line| line.strip_prefix("- ")?.split(':').next());
        let values: Vec<_> =
            note("possible values").into_iter().flat_map(|all| all.split(", ")).chain(described).collect();
        if !values.is_empty() {
            schema["enum"] = values.into();
        }
        let mut spellings: Vec<_> =
            head.split([',', ' ']).filter(|word| word.starts_with('-')).map(str::to_owned).collect();
        let name = spellings.pop().unwrap_or_else(|| {
            position += 1;
            format!("<{position}>")
        });
        if head.starts_with('<') {
            required.push(name.clone());
        }
        spellings.extend(note("env").and_then(|env| env.split('=').next()).map(|variable| format!("${variable}")));
        properties.extend(spellings.into_iter().map(|alias| (alias, json!({"const": name}))));
        properties.insert(name, schema);
    }
    json!({"properties": properties, "required": required})
}

/// Converts an OpenMetrics exposition to a schema with the type, the label names and the label values of each metric.
fn metrics(exposition: &str) -> Value {
    let (mut families, mut family) = (Map::new(), "");
    for line in exposition.lines() {
        if let Some((name, type_)) = line.strip_prefix("# TYPE ").and_then(|rest| rest.split_once(' ')) {
            family = name;
            families.insert(name.to_owned(), json!({"type": type_, "labels": [], "properties": {}}));
        } else if let Some((_, labels)) = line.split_once('{').filter(|_| !line.starts_with('#')) {
            let labels = labels.split_once("\"}").unwrap().0.split("\",").map(|pair| pair.split_once("=\"").unwrap());
            let schema = &mut families[family];
            // Only some series of a histogram have the label `le`.
            let mut names: BTreeSet<String> = serde_json::from_value(schema["labels"].take()).unwrap();
            names.extend(labels.clone().map(|(name, _)| name.to_owned()));
            schema["labels"] = json!(names);
            // These values name the build, so each release has others.
            if family.ends_with("_build_info") {
                continue;
            }
            for (name, value) in labels.filter(|(_, value)| !value.is_empty()) {
                schema["properties"][format!("{name}={value}")] = json!({});
            }
        }
    }
    object(families)
}

mod tests {
    use super::super::compare;
    use super::*;

    const HELP: &str = "\
$ --help
Usage: tool <COMMAND>

Commands:
  log  Print a log

$ log --help
Usage: tool log [OPTIONS] --store <URL> <ROOM> [FILE]

Arguments:
  <ROOM>  A room
  [FILE]  A file

Options:
  -s, --store <URL>  The store [env:
                     STORE=]
      --quiet        Print less [default: no]
      --level <LEVEL>  A level [possible values: low, high]
      --format <FORMAT>
          The format

          Possible values:
          - text: Text
          - json: JSON
";

    #[test]
    fn edits_of_a_command_line_are_detected() {
        for (old, new, expected) in [
            ("$ log", "$ logs", "log: removed"),
            ("--quiet ", "--silent ", "log.--quiet: removed"),
            ("-s, ", "    ", "log.-s: removed"),
            ("STORE=", "DATABASE=", "log.$STORE: removed"),
            ("--quiet ", "--quiet <N> ", "log.--quiet: type boolean -> string"),
            ("default: no", "default: yes", "log.--quiet: default no -> yes"),
            ("low, high", "low", r#"log.--level: enum ["low","high"] -> ["low"]"#),
            ("          - json: JSON\n", "", r#"log.--format: enum ["text","json"] -> ["text"]"#),
            ("[OPTIONS]", "[OPTIONS] --level <LEVEL>", r#"log: newly requires "--level""#),
            ("  [FILE]  ", "  <FILE>  ", r#"log: newly requires "<2>""#),
            ("  [FILE]  A file\n", "", "log.<2>: removed"),
        ] {
            assert_eq!(compare(&command_line(HELP), &command_line(&HELP.replace(old, new))), [expected]);
        }
    }

    #[test]
    fn edits_of_metrics_are_detected() {
        let text = "# TYPE drops counter\ndrops_total{limit=\"size\"} 1\n# TYPE rooms gauge\nrooms 2\n";
        for (old, new, expected) in [
            ("rooms", "chats", &["rooms: removed"][..]),
            ("gauge", "counter", &["rooms: type gauge -> counter"]),
            ("size", "bytes", &["drops.limit=size: removed"]),
            ("limit", "cause", &[r#"drops: labels ["limit"] -> ["cause"]"#, "drops.limit=size: removed"]),
            ("rooms 2", "rooms{a=\"1\",b=\"2\"} 2", &[r#"rooms: labels [] -> ["a","b"]"#]),
        ] {
            assert_eq!(compare(&metrics(text), &metrics(&text.replace(old, new))), expected);
        }
    }

    #[test]
    fn a_removed_route_is_detected() {
        assert_eq!(compare(&names(["/live", "/owner"]), &names(["/live", "/new"])), ["/owner: removed"]);
    }
}
