//! Tests the values for the site chart's databases.

use serde_json::json;

use super::{CLOUD_NATIVE_PG, OPERATOR, SITE, find, site, try_render};

#[test]
fn cluster_value_is_merged_into_the_charts_spec() {
    let own = json!({"instances": 5, "postgresql": {"parameters": {"work_mem": "8MB"}, "synchronous": {"failoverQuorum": false}}});
    let all =
        site(&[CLOUD_NATIVE_PG, "--set=database.image=postgres:18", &format!("--set-json=database.cluster={own}")]);
    let spec = &find(&all, "Cluster warren-database")["spec"];
    let expected = json!({
        "parameters": {"work_mem": "8MB", "wal_init_zero": "off", "max_slot_wal_keep_size": "2048MB"},
        "synchronous": {"method": "any", "number": 1, "failoverQuorum": false},
    });
    assert_eq!(spec["postgresql"], expected);
    assert_eq!(spec["instances"], 5);
    assert_eq!(spec.get("imageName"), None, "an upgrade must not change the image of an existing Cluster");
}

/// CloudNativePG's webhook refuses both settings without a replica.
#[test]
fn single_instance_has_no_synchronous_replication_or_quorum() {
    let all = site(&[CLOUD_NATIVE_PG, &format!("{CLOUD_NATIVE_PG}/Cluster"), "--set=database.cluster.instances=1"]);
    let cluster = find(&all, "Cluster warren-database").to_string();
    assert!(!cluster.contains("synchronous") && !cluster.contains("failoverQuorum"), "{cluster}");
}

#[test]
fn documented_values_schedule_a_backup_of_the_cluster() {
    let mut blocks = include_str!("../../../../../docs/backup-kubernetes.md").split("```");
    let values = blocks.find(|block| block.contains("scheduledBackup:")).expect("the values");
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&file, values.trim_start_matches("yaml")).expect("a file");
    let all = site(&["-f", &file.path().display().to_string()]);
    let backup = &find(&all, "ScheduledBackup warren-database")["spec"];
    assert_eq!(backup["cluster"]["name"], "warren-database");
    let plugin = &find(&all, "Cluster warren-database")["spec"]["plugins"][0];
    assert_eq!(backup["pluginConfiguration"]["name"], plugin["name"]);
    assert_eq!(backup["method"], "plugin");
}

#[test]
fn cluster_with_the_built_in_object_store_keeps_that_method() {
    let set = "--set=database.cluster.backup.barmanObjectStore.a=b,database.scheduledBackup.schedule=@daily";
    let all = site(&[CLOUD_NATIVE_PG, set]);
    assert_eq!(find(&all, "ScheduledBackup warren-database")["spec"]["method"], "barmanObjectStore");
}

#[test]
fn max_connections_grows_only_beyond_seven_nodes() {
    let pod = |set| find(&site(&["--set", set]), "StatefulSet warren-database").to_string();
    assert!(!pod("replicas=7").contains("max_connections"));
    assert!(pod("replicas=8").contains("-c max_connections=200"));
    let all = site(&[CLOUD_NATIVE_PG, "--set=replicas=8"]);
    assert_eq!(find(&all, "Cluster warren-database")["spec"]["postgresql"]["parameters"]["max_connections"], "200");
}

#[test]
fn values_that_cannot_work_are_refused() {
    for (kind, set, remedy) in [
        ("pod", "storage.size=10GB", "for example 10Gi"),
        ("pod", "database.key=dsn", "Set database.secret too"),
        ("pod", "database.cluster.instances=2", "database.kind=cloudnativepg"),
        ("pod", "backup.restore=latest", "set backup.claimName"),
        ("cloudnativepg", "backup.claimName=dumps", "use database.scheduledBackup"),
        ("cloudnativepg", "database.cluster.storage.size=1Gi", "set storage.size"),
        ("cloudnativepg", "database.scheduledBackup.schedule=17 2 * * *", "six fields"),
        ("cloudnativepg", "database.scheduledBackup.schedule=@daily", "needs pluginConfiguration.name"),
        (
            "cloudnativepg",
            "database.scheduledBackup.schedule=@daily,database.scheduledBackup.method=volumeSnapshot",
            "needs database.cluster.backup.volumeSnapshot",
        ),
    ] {
        let error = try_render(SITE, &[OPERATOR, &format!("--set=database.kind={kind},{set}")]).expect_err(set);
        assert!(error.contains(remedy), "{set}: {error}");
    }
}
