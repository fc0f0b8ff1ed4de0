//! Tests the alerting rules with `promtool`, and checks them and the Grafana dashboard against the real metrics.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    process::Command,
    time::Duration,
};

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use warren_cluster::{eventually, run};
use warren_testkit::{
    node,
    peers::{Child, Port, child::require},
};

use super::{CHART, REPOSITORY, STANDALONE, find, objects, render};

const RULE_FILES: [&str; 2] = ["files/alerts/node.yaml", "files/alerts/operator.yaml"];
/// The target labels that Prometheus would add to a node's series if the chart were installed in standalone mode.
const TARGET: &str = r#"instance="a", namespace="warren-system", app_kubernetes_io_instance="warren""#;

/// Series with one sample a minute for two hours, in the notation of `promtool test rules`.
type Series = Vec<(String, &'static str)>;

/// The test case for one alert. After 90 minutes, the alert must fire with `severity` for the series in `firing`, and
/// must not fire for those in `quiet`.
struct Case {
    alert: String,
    severity: &'static str,
    firing: Series,
    quiet: Series,
}

fn case(alert: &str, severity: &'static str, series: &[(&str, &'static str, &'static str)]) -> Case {
    let firing = series.iter().map(|&(name, firing, _)| (name.to_owned(), firing)).collect();
    let quiet = series.iter().map(|&(name, _, quiet)| (name.to_owned(), quiet)).collect();
    Case { alert: alert.to_owned(), severity, firing, quiet }
}

/// A case for a latency alert. In the firing series, all observations of the histogram lie between `lower` and `upper`.
/// In the quiet series, they lie below `lower`.
fn slow(alert: &str, histogram: &str, [lower, upper]: [&str; 2]) -> Case {
    let (name, labels) = histogram.split_once(' ').unwrap_or((histogram, ""));
    let [lower, upper, all] = [lower, upper, "+Inf"].map(|le| format!(r#"{name}_bucket{{{labels}le="{le}"}}"#));
    case(
        alert,
        "warning",
        &[(&lower, "0x120", "0+60x120"), (&upper, "0+60x120", "0+60x120"), (&all, "0+60x120", "0+60x120")],
    )
}

fn cases() -> Vec<Case> {
    let (on, off) = ("1x120", "0x120");
    let edits = r#"warren_operator_queue_duration_seconds queue="apply",priority="edit","#;
    let mut cases = vec![
        case("WarrenNodesAreDown", "critical", &[("up", "1x9 0x110", on), ("warren_link_online", "1x9 stale", on)]),
        case(
            "WarrenNobodyHasTheLink",
            "critical",
            &[("warren_link_online", off, off), (r#"warren_link_online{pod="b"}"#, off, on)],
        ),
        case("WarrenStoreIsBehind", "warning", &[("warren_store_backlog_bytes", "2000000x120", "900000x120")]),
        case("WarrenStanzasAreRefused", "warning", &[("warren_stanzas_refused_total", "0+60x120", "0+1x120")]),
        case("WarrenOutputOverflows", "warning", &[("warren_path_overflows_total", "0x85 1x35", "0x9 1x110")]),
        slow("WarrenCommitsAreSlow", "warren_commit_duration_seconds", ["0.5", "1.0"]),
        slow("WarrenMessagesAreSlow", "warren_message_latency_seconds", ["1.0", "2.5"]),
        slow("WarrenEditsAreSlow", edits, ["4.096", "16.384"]),
        case("WarrenServiceUnavailable", "critical", &[("warren_operator_unavailable_services", on, off)]),
        case("WarrenSiteDegraded", "warning", &[(r#"warren_peer_problems{severity="error"}"#, on, off)]),
        case("WarrenNoOperatorLeads", "warning", &[("warren_operator_leads", "1x9 stale", on)]),
        case(
            "WarrenResourcesAreRefused",
            "warning",
            &[(r#"warren_operator_objects{what="refused"}"#, on, off), ("warren_operator_leads", on, on)],
        ),
    ];
    let errors = "NoService EventLoopHung MeshDisconnected StoreUnavailable StoreFull PeerRejected JoinRefused \
                  CertificateNameMismatch CertificateExpired WebListenerDown ClientListenerDown LoginProviderFailing \
                  StoreReplaced PeerRevoked UpgradeNeeded";
    let warnings = "ReloadFailed WeakPassword StoreAlmostFull PeerLagging PeerProtocolError CertificateExpiring \
                    CertificateReloadFailed WebClientMissing LoginsRefused LoginUnrestricted LoginGroupsMissing \
                    PeerClockSkew ClockJumped MessagesMissing CopyDetached FileQuotaAlmostFull BackupTooOld \
                    RecoveryNeeded RecoveryRunning RecoveryIncomplete StandbyInUse StandbyNotReady \
                    InvitationExpired IdentityMismatch IdentityOutdated IdentityInUse TooManyBookmarks \
                    PushServiceFailing LinkProfileMismatch LinkBudgetSpent HistoryWithheld EqualSitesDiffer \
                    AccountRequestsDelayed NtfyTopicEnded WebhookRefused NobodyToPage NoHeartbeat \
                    PhoneUnconfirmed UnknownGroup";
    let either = "DomainUnreachable OneWayStream PeerUnreachable PeerAuthenticationFailed UsersNotVouched";
    for (reasons, level, severity) in [
        (errors, "error", "critical"),
        (warnings, "warning", "warning"),
        (either, "error", "critical"),
        (either, "warning", "warning"),
    ] {
        for reason in reasons.split_whitespace() {
            let problem = format!(r#"warren_problems{{reason="{reason}",severity="{level}"}}"#);
            // In the quiet series, this problem ends just before the evaluation, and an unrelated problem persists.
            let series = [(problem.as_str(), on, "1x89 0x30"), (r#"warren_problems{reason="Other"}"#, off, on)];
            cases.push(case(&format!("Warren{reason}"), severity, &series));
        }
    }
    cases
}

fn rules_of(groups: &Value) -> Vec<Value> {
    groups["groups"][0]["rules"].as_array().expect("rules").clone()
}

fn plain_rules() -> Vec<Value> {
    let read = |file| std::fs::read_to_string(format!("{CHART}/{file}")).expect(file);
    RULE_FILES.iter().flat_map(|file| rules_of(&serde_saphyr::from_str(&read(file)).expect("YAML"))).collect()
}

fn chart_rules(set: &str) -> Vec<Value> {
    rules_of(&find(&objects(&render(&["prometheusRule.enabled=true", set])), "PrometheusRule warren")["spec"])
}

fn promtool(dir: &Path, args: &[&str]) {
    require("promtool", "prometheus").expect("make deps");
    let output = Command::new("promtool").args(args).current_dir(dir).output().expect("promtool runs");
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{text}");
}

/// Runs the test case of each rule in `rules`. The labels in `target` are added to every input series.
fn test_rules(rules: &[Value], target: &str) {
    let dir = tempfile::tempdir().expect("a directory");
    let groups = json!({"groups": [{"name": "warren", "rules": rules}]});
    std::fs::write(dir.path().join("rules.yaml"), groups.to_string()).expect("a file");
    // promtool creates a database for each test, which is slow. All node alerts therefore share one firing test and one
    // quiet test, in which each case has its own `job` label. The operator's alerts aggregate over that label, so each
    // of them needs its own tests.
    let mut shared: BTreeMap<_, (Vec<Value>, Vec<Value>)> = BTreeMap::new();
    let cases = cases();
    for (n, case) in cases.iter().enumerate() {
        let Some(rule) = rules.iter().find(|rule| rule["alert"] == case.alert) else { continue };
        let group = if rule["expr"].to_string().contains("warren_operator_") { &case.alert } else { "" };
        for (series, fires) in [(&case.firing, true), (&case.quiet, false)] {
            let (input, queries) = shared.entry((group, fires)).or_default();
            input.extend(series.iter().map(|(name, values)| {
                let (name, labels) = name.split_once('{').unwrap_or((name, "}"));
                json!({"series": format!(r#"{name}{{job="{n}", {target}, {labels}"#), "values": values})
            }));
            let selector = format!(r#"alertname="{}", alertstate="firing", job=~"{n}|""#, case.alert);
            let alert = json!({"labels": format!(r#"{{severity="{}"}}"#, case.severity), "value": 1});
            let (expr, expected) = (format!("count by (severity) (ALERTS{{{selector}}})"), fires.then_some(alert));
            queries.push(json!({"expr": expr, "eval_time": "90m", "exp_samples": Vec::from_iter(expected)}));
        }
    }
    let test = |(input, queries)| json!({"interval": "1m", "input_series": input, "promql_expr_test": queries});
    let tests = shared.into_values().map(test).collect::<Vec<_>>();
    let file = json!({"rule_files": ["rules.yaml"], "evaluation_interval": "5m", "tests": tests});
    std::fs::write(dir.path().join("tests.yaml"), file.to_string()).expect("a file");
    promtool(dir.path(), &["test", "rules", "tests.yaml"]);
}

#[test]
fn every_alert_fires_for_its_fault_only() {
    promtool(Path::new(CHART), &[&["check", "rules"], &RULE_FILES[..]].concat());
    let rules = plain_rules();
    let alerts = rules.iter().map(|rule| rule["alert"].as_str().expect("a name").to_owned()).collect::<BTreeSet<_>>();
    assert_eq!(alerts, cases().into_iter().map(|case| case.alert).collect(), "each rule needs a case");
    test_rules(&rules, r#"instance="a""#);
    assert_eq!(chart_rules("log=info"), rules);
    test_rules(&chart_rules(STANDALONE), TARGET);
}

#[test]
fn every_alert_is_documented_and_links_to_a_troubleshooting_section() {
    let read = |page| std::fs::read_to_string(format!("{REPOSITORY}/docs/{page}.md")).expect(page);
    let (troubleshooting, monitoring) = (read("troubleshooting"), read("monitoring"));
    let anchor = |heading: &str| -> String {
        let title = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        title.chars().filter(|&c| c.is_alphanumeric() || c == '-').collect()
    };
    let anchors = troubleshooting.lines().filter(|line| line.starts_with('#')).map(anchor).collect::<BTreeSet<_>>();
    for rule in chart_rules("prometheusRule.runbookUrl=https://wiki.lit/page") {
        let (alert, url) = (rule["alert"].as_str().expect("a name"), &rule["annotations"]["runbook_url"]);
        let section = url.as_str().and_then(|url| url.strip_prefix("https://wiki.lit/page#")).expect(alert);
        assert!(anchors.contains(section), "{alert} links to the missing section {section}");
        let row = format!("| [`{alert}`](troubleshooting.md#{section}) |");
        let is_named_after_section = alert.to_lowercase() == format!("warren{section}");
        assert!(is_named_after_section || monitoring.contains(&row), "docs/monitoring.md has no row {row}");
    }
}

/// Starts a program and returns the text of its `/metrics`.
async fn scrape(program: &str, args: &[&str]) -> Result<String> {
    let port = Port::reserve()?;
    let admin = format!("--admin={}", port.addr());
    let mut child = Child::start(node::program(program, [args, &[&admin]].concat())?)?;
    while child.line_with("admin listener").is_none() {
        ensure!(child.is_alive(), "{}", child.report());
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    eventually("the program serves its metrics", async || Ok(node::get(port.addr(), "/metrics").await?.1)).await
}

/// Returns the names of the series that an OpenMetrics exposition declares.
fn declared_series(exposition: &str) -> BTreeSet<String> {
    let families = exposition.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' '));
    let series = families.map(|(name, type_)| match type_ {
        "counter" => format!("{name}_total"),
        "histogram" => format!("{name}_bucket"),
        _ => name.to_owned(),
    });
    series.collect()
}

#[test]
fn alerts_and_panels_use_real_metrics_and_cover_every_problem() {
    let all = objects(&render(&["dashboard.enabled=true"]));
    let dashboard = find(&all, "ConfigMap warren-dashboard")["data"]["warren.json"].as_str().expect("a dashboard");
    let dashboard: Value = serde_json::from_str(dashboard).expect("JSON");
    let panels = dashboard["panels"].as_array().expect("panels").iter().map(|panel| panel["targets"][0].clone());
    let text = |query: Value| query["expr"].as_str().expect("an expression").replace("$__rate_interval", "5m");
    let (panels, alerts) =
        (panels.map(text).collect::<Vec<_>>(), plain_rules().into_iter().map(text).collect::<Vec<_>>());

    let dir = tempfile::tempdir().expect("a directory");
    let records = panels.iter().enumerate().map(|(n, expr)| json!({"record": format!("panel:{n}"), "expr": expr}));
    let groups = json!({"groups": [{"name": "panels", "rules": records.collect::<Vec<_>>()}]});
    std::fs::write(dir.path().join("panels.yaml"), groups.to_string()).expect("a file");
    promtool(dir.path(), &["check", "rules", "panels.yaml"]);

    run(async {
        let store = format!("--store=sqlite:{}", dir.path().join("rooms.db").display());
        let mut exposition =
            scrape("muc-node", &["serve", &store, "--control=127.0.0.1:0", "--control-plaintext"]).await?;
        // The operator serves its metrics while it waits for this API server, which never responds.
        let api_server = std::net::TcpListener::bind("127.0.0.1:0")?;
        let (file, url) = (dir.path().join("kubeconfig"), format!("http://{}", api_server.local_addr()?));
        let config = json!({"current-context": "a", "contexts": [{"name": "a", "context": {"cluster": "a"}}],
            "clusters": [{"name": "a", "cluster": {"server": url}}]});
        std::fs::write(&file, config.to_string())?;
        exposition += &scrape("warren-operator", &[&format!("--kubeconfig={}", file.display())]).await?;

        let declared = declared_series(&exposition);
        for expr in panels.iter().chain(&alerts) {
            let words = expr.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
            for metric in words.filter(|word| word.starts_with("warren_")) {
                ensure!(declared.contains(metric), "no program exports {metric}, which is used in {expr}");
            }
            let selectors = expr.split('{').skip(1).filter_map(|rest| Some(rest.split_once('}')?.0));
            for matcher in selectors.flat_map(|selector| selector.split(", ")) {
                ensure!(exposition.contains(matcher), "no series has {matcher}, which is used in {expr}");
            }
        }
        let problems = exposition.lines().filter_map(|line| line.strip_prefix("warren_problems{")?.split(',').next());
        // The problem LinkDown needs no alert of its own, because the alert WarrenNobodyHasTheLink fires for the same
        // fault.
        for reason in problems.filter(|reason| !reason.contains("\"LinkDown\"")) {
            ensure!(alerts.iter().any(|expr| expr.contains(reason)), "no alert covers {reason}");
        }
        Ok(())
    });
}
