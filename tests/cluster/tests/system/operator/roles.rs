//! What people may do.

use anyhow::ensure;

use super::world::{NEEDS, story};

/// Kubernetes' own controller adds these roles to view, edit and admin, by their labels.
#[test]
fn rooms_are_for_editors_and_services_for_admins() {
    story(async |cluster| {
        cluster.require(NEEDS)?;
        let namespace = cluster.namespace("people").await?;
        let kubectl = cluster.kubectl();
        kubectl.run_with(&["apply", "-f", "-"], include_str!("../../../../../operator/yaml/roles.yaml")).await?;
        let kinds = ["federatedrooms", "federationpeers", "mucservices"];
        for (own, roles, may_write) in [
            ("view", &["warren-view"][..], [false, false, false]),
            ("edit", &["warren-view", "warren-edit"], [true, false, false]),
            ("admin", &["warren-view", "warren-edit", "warren-admin"], [true, true, true]),
        ] {
            let label = format!("rbac.authorization.k8s.io/aggregate-to-{own}=true");
            let found = kubectl.run(&["get", "clusterroles", "-l", &label, "-o", "name"]).await?;
            for role in ["warren-view", "warren-edit", "warren-admin"] {
                ensure!(found.contains(role) == roles.contains(&role), "{own}: {found}");
            }
            for role in roles {
                let binding = format!("{own}-{role}");
                let (role, user) = (format!("--clusterrole={role}"), format!("--user={own}"));
                kubectl.run(&["create", "rolebinding", &binding, &role, &user, "-n", namespace.name()]).await?;
            }
            let user = format!("--as={own}");
            for (kind, write) in kinds.into_iter().zip(may_write) {
                for (verb, expected) in [("get", true), ("create", write), ("delete", write)] {
                    let answer = kubectl.ask(&["auth", "can-i", verb, kind, &user, "-n", namespace.name()], "").await?;
                    ensure!(answer.ok == expected, "{own} {verb} {kind}: {}", answer.stdout);
                }
            }
        }
        Ok(())
    });
}
