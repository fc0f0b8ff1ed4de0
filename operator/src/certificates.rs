//! Issues a certificate for each MucService that does not provide one in `spec.tls`. The certificate is used for mutual
//! TLS between the operator and the pods, and among the pods.
//!
//! The certificate is stored in a Secret that the service owns, and is renewed long before it expires. Pods reload it
//! without a restart.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::jiff::civil::Date;
use k8s_openapi::jiff::{Timestamp, ToSpan, tz::TimeZone};
use kube::ResourceExt;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    SanType, date_time_ymd,
};
use serde_json::{Value, json};

use crate::NAME;
use crate::api::WriteError;
use crate::build::Item;
use crate::children::{is_owned_by, may_adopt};
use crate::engine::Context;
use crate::workload::control_host;

/// The Secret's annotation that holds the date on which renewal is due.
const RENEW_ANNOTATION: &str = "warren.chat/renew";
/// A certificate's validity and its renewal interval, in days. The validity is long because only the operator renews
/// certificates, and rooms must keep running through an operator outage of any length.
const VALIDITY_AND_RENEWAL_DAYS: (i64, i64) = (3650, 60);
/// The CA effectively never expires, because a new CA certificate would have to reach all pods at the same moment.
const CA_VALIDITY_DAYS: i64 = 36_500;
/// The delay before retrying after a write conflict. It gives the watch time to receive the Secret's current version.
const CONFLICT_RETRY_DELAY: Duration = Duration::from_secs(1);
/// The interval at which a certificate is checked for renewal.
const RENEWAL_CHECK_INTERVAL: Duration = Duration::from_hours(12);

type SecretData = BTreeMap<String, ByteString>;

fn params(name: &str, days: i64, today: Date) -> Result<CertificateParams, rcgen::Error> {
    let day = |date: Date| {
        let part = |n: i8| u8::try_from(n).unwrap_or(1);
        date_time_ymd(i32::from(date.year()), part(date.month()), part(date.day()))
    };
    let mut params = CertificateParams::new(vec![name.to_owned()])?;
    params.distinguished_name.push(DnType::CommonName, name.chars().take(64).collect::<String>());
    // Backdated to tolerate clock skew.
    params.not_before = day(today.saturating_sub(1.day()));
    params.not_after = day(today.saturating_add(days.days()));
    Ok(params)
}

/// Issues a certificate for `host`. `existing_ca` is the PEM certificate and key of the CA. Without it, a new CA is
/// generated.
fn issue(host: &str, existing_ca: Option<(String, String)>, today: Date) -> Result<SecretData, rcgen::Error> {
    let mut ca = params("warren", CA_VALIDITY_DAYS, today)?;
    ca.subject_alt_names.clear();
    ca.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    ca.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    let (ca_cert, ca_key) = if let Some((cert, key)) = existing_ca {
        (cert, KeyPair::from_pem(&key)?)
    } else {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        (ca.self_signed(&key)?.pem(), key)
    };
    let ca_key_text = ca_key.serialize_pem();
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    let mut leaf = params(host, VALIDITY_AND_RENEWAL_DAYS.0, today)?;
    leaf.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    let cert = leaf.signed_by(&key, &Issuer::new(ca, ca_key))?;
    let data =
        [("tls.crt", cert.pem()), ("tls.key", key.serialize_pem()), ("ca.crt", ca_cert), ("ca.key", ca_key_text)];
    Ok(data.map(|(name, text)| (name.to_owned(), ByteString(text.into_bytes()))).into())
}

/// Generates a self-signed certificate for `name` and `other_name`. Returns the certificate and its key as PEM.
pub(crate) fn self_signed(name: &str, other_name: &str) -> Result<(String, String), rcgen::Error> {
    let today = Timestamp::now().to_zoned(TimeZone::UTC).date();
    let mut params = params(name, VALIDITY_AND_RENEWAL_DAYS.0, today)?;
    params.subject_alt_names.push(SanType::DnsName(other_name.try_into()?));
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    Ok((params.self_signed(&key)?.pem(), key.serialize_pem()))
}

/// Returns the CA's certificate and key, if the Secret contains both.
fn stored_ca(secret: &Secret) -> Option<(String, String)> {
    let text = |key: &str| String::from_utf8(secret.data.as_ref()?.get(key)?.0.clone()).ok();
    Some((text("ca.crt")?, text("ca.key")?))
}

fn needs_renewal(secret: &Secret, today: Date) -> bool {
    let renew = secret.annotations().get(RENEW_ANNOTATION).and_then(|date| date.parse::<Date>().ok());
    let complete = ["tls.crt", "tls.key", "ca.crt"].iter().all(|key| secret.data.iter().any(|d| d.contains_key(*key)));
    !complete || renew.is_none_or(|renew| renew <= today)
}

/// Returns a merge patch that gives `secret` the labels and annotations of `wanted`, or `null` if it has
/// them. The patch removes the others that the operator has set. Server-side apply would keep those, because the
/// Secret was not created by an apply.
fn metadata_patch(secret: &Secret, wanted: &Secret) -> Value {
    let managers = secret.managed_fields().iter().filter(|entry| entry.manager.as_deref() == Some(NAME));
    let managed: Vec<_> = managers.filter_map(|entry| entry.fields_v1.as_ref()?.0.get("f:metadata")).collect();
    let mut patch = Value::Null;
    for (field, present, wanted) in
        [("labels", secret.labels(), wanted.labels()), ("annotations", secret.annotations(), wanted.annotations())]
    {
        for key in present.keys().filter(|key| *key != RENEW_ANNOTATION && !wanted.contains_key(*key)) {
            if managed.iter().any(|fields| fields[format!("f:{field}")][format!("f:{key}")].is_object()) {
                patch["metadata"][field][key] = Value::Null;
            }
        }
        for (key, value) in wanted.iter().filter(|(key, value)| present.get(*key) != Some(*value)) {
            patch["metadata"][field][key] = json!(value);
        }
    }
    patch
}

/// Makes the service the owner of its orphaned Secret, if the cluster permits that.
///
/// The admission plugin OwnerReferencesPermissionEnforcement demands the permission to delete the Secret, which the
/// operator lacks. The service then uses the Secret without owning it.
async fn adopt(ctx: &Context, item: &Item, child: &Secret, secret: &Secret) -> Result<(), WriteError> {
    let version = json!(secret.metadata.resource_version);
    if ctx.objects.last_applied(item, child).is_some_and(|(_, tried)| tried == version) {
        return Ok(());
    }
    let patch = json!({"metadata": {"resourceVersion": version, "ownerReferences": child.owner_references()}});
    match ctx.writer.patch_child::<Secret>(&item.name.namespace, &child.name_any(), &patch).await {
        Err(error) if error.is_forbidden() => {
            tracing::info!(secret = child.name_any(), %error, "cannot own an orphaned Secret; it will outlive the service");
        }
        // The watch delivers the newer version.
        Err(error) if error.is_conflict() => {}
        result => result?,
    }
    ctx.objects.record_applied(item, child, (Value::Null, version));
    Ok(())
}

/// Creates, adopts or updates the Secret `child`, and renews its certificate.
pub async fn ensure(ctx: &Context, item: &Item, child: &Secret) -> Result<(), WriteError> {
    let (namespace, name) = (&item.name.namespace, &item.name.name);
    // Do nothing until the operator's watch on the Secret has reported whether it exists.
    let Some(found) = ctx.secret(&(namespace.clone(), child.name_any())) else { return Ok(()) };
    if let Some(secret) = found.as_deref().filter(|secret| !is_owned_by(*secret, item)) {
        if !may_adopt(ctx, secret, item).await? {
            return Err(WriteError::Foreign);
        }
        adopt(ctx, item, child, secret).await?;
    }
    ctx.requeue(item, RENEWAL_CHECK_INTERVAL);
    let today = Timestamp::now().to_zoned(TimeZone::UTC).date();
    let is_due = found.as_ref().is_none_or(|secret| needs_renewal(secret, today));
    let mut wanted = child.clone();
    if is_due {
        let data = issue(&control_host(namespace, name), found.as_deref().and_then(stored_ca), today)
            .map_err(|error| WriteError::Certificate(error.to_string()))?;
        let renewal = today.saturating_add(VALIDITY_AND_RENEWAL_DAYS.1.days());
        wanted.annotations_mut().insert(RENEW_ANNOTATION.to_owned(), renewal.to_string());
        wanted.data = Some(data);
    }
    let written = if let Some(secret) = &found {
        let mut patch = metadata_patch(secret, &wanted);
        if is_due {
            patch["data"] = json!(wanted.data);
        } else if patch.is_null() {
            return Ok(());
        }
        patch["metadata"]["resourceVersion"] = json!(secret.metadata.resource_version);
        ctx.writer.patch_child::<Secret>(namespace, &child.name_any(), &patch).await
    } else {
        // Create instead of apply, so that a Secret that has appeared in the meantime is not overwritten.
        ctx.writer.create(namespace, &wanted).await
    };
    match written {
        Err(error) if error.is_conflict() => ctx.requeue(item, CONFLICT_RETRY_DELAY),
        Ok(()) if is_due => tracing::info!(namespace, name, "issued a certificate for the pods of a service"),
        written => written?,
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use k8s_openapi::jiff::civil::date;
    use warren_control::grpc::tls::ClientSide;

    fn secret(entries: &SecretData, renew: &str) -> Secret {
        serde_json::from_value(json!({"metadata": {"annotations": {RENEW_ANNOTATION: renew}}, "data": entries}))
            .unwrap()
    }

    #[test]
    fn renewed_certificate_keeps_its_ca() {
        let (host, today) = ("chat-control.a.svc", date(2026, 12, 17));
        let first = issue(host, None, today).unwrap();
        let stored = secret(&first, "2027-02-15");
        assert!(!needs_renewal(&stored, today) && needs_renewal(&stored, date(2027, 2, 15)));
        let second = issue(host, stored_ca(&stored), today).unwrap();
        assert_eq!(second["ca.crt"], first["ca.crt"], "pods that have not reloaded yet must trust the new certificate");
        assert_ne!(second["tls.crt"], first["tls.crt"]);
        for data in [&first, &second] {
            let bytes = |key: &str| data[key].0.as_slice();
            ClientSide::from_pem(bytes("tls.crt"), bytes("tls.key"), bytes("ca.crt"), host).unwrap();
        }
    }

    #[test]
    fn incomplete_secret_needs_renewal() {
        let today = date(2026, 12, 17);
        let mut data = issue("h", None, today).unwrap();
        data.remove("tls.key");
        assert!(needs_renewal(&secret(&data, "2027-02-15"), today));
    }
}
