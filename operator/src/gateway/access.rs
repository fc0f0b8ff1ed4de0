//! Authorises calls, by asking the API server whether the caller has a permission on the MucService.

use k8s_openapi::api::authentication::v1::UserInfo;
use k8s_openapi::api::authorization::v1::{LocalSubjectAccessReview, ResourceAttributes, SubjectAccessReviewSpec};
use kube::api::{ObjectMeta, PostParams};
use kube::{Api, Client};
use warren_admin::{Access, Error, ErrorKind};

use super::api_error;
use super::protocol::Call;

/// An RBAC permission on a subresource of `mucservices`. The subresources exist only in RBAC rules.
struct Permission {
    verb: &'static str,
    subresource: &'static str,
    /// The least privileged built-in role that has this permission, through operator/yaml/roles.yaml.
    role: &'static str,
}

impl From<Access> for Permission {
    fn from(access: Access) -> Self {
        match access {
            Access::Inspect => Self { verb: "get", subresource: "inspect", role: "view" },
            // The verb is `create`, as for pods/exec. With `get`, any role that may read all resources could also read
            // chat messages.
            Access::ReadPersonalData => Self { verb: "create", subresource: "personaldata", role: "admin" },
            Access::Change => Self { verb: "create", subresource: "moderate", role: "admin" },
            Access::ManageAccounts => Self { verb: "create", subresource: "accounts", role: "admin" },
        }
    }
}

/// Whether `user` has `access` to the MucService of `call`.
pub(super) async fn allows(client: &Client, user: &UserInfo, call: &Call, access: Access) -> Result<bool, Error> {
    let Permission { verb, subresource, .. } = access.into();
    let review = LocalSubjectAccessReview {
        metadata: ObjectMeta { namespace: Some(call.namespace.clone()), ..ObjectMeta::default() },
        spec: SubjectAccessReviewSpec {
            user: user.username.clone(),
            uid: user.uid.clone(),
            groups: user.groups.clone(),
            extra: user.extra.clone(),
            resource_attributes: Some(ResourceAttributes {
                group: Some(warren_crds::GROUP.to_owned()),
                resource: Some("mucservices".to_owned()),
                subresource: Some(subresource.to_owned()),
                namespace: Some(call.namespace.clone()),
                name: Some(call.service.clone()),
                verb: Some(verb.to_owned()),
                ..ResourceAttributes::default()
            }),
            non_resource_attributes: None,
        },
        status: None,
    };
    let reviews = Api::<LocalSubjectAccessReview>::namespaced(client.clone(), &call.namespace);
    let review = reviews.create(&PostParams::default(), &review).await;
    let review = review.map_err(|error| api_error("review the caller's access", &error))?;
    Ok(review.status.is_some_and(|status| status.allowed))
}

/// Fails with the name of the missing permission, unless `user` may make `call`.
pub(super) async fn authorise(client: &Client, user: &UserInfo, call: &Call) -> Result<(), Error> {
    let access = call.request.access();
    if allows(client, user, call, access).await? {
        return Ok(());
    }
    let (caller, command) = (user.username.as_deref().unwrap_or_default(), call.request.name());
    let Call { namespace, service, .. } = call;
    tracing::info!(caller, command, namespace, service, "refused an administration call");
    let Permission { verb, subresource, role } = access.into();
    let message = format!(
        "user \"{caller}\" may not run {command} on MucService {namespace}/{service}: it needs the permission to {verb} \
         mucservices/{subresource} in the API group warren.chat, which the role {role} includes"
    );
    Err(Error::new(ErrorKind::Forbidden, message))
}
