//! Administrators with a company login.

use super::mock::Mock;
use super::profiles::ENTRA;
use super::{Attempt, Settings, submit};

#[tokio::test]
async fn administrator_must_authenticate_again_at_the_provider_and_has_no_reset() {
    let mock = Mock::start(ENTRA).await;
    mock.set_user("1", "bea", &["it"]);
    let site = mock.start_site(Settings { clients: "adminGroup: it", ..Settings::default() }).await;
    let bea = mock.member(&site, "1").await;
    let form = format!("password={}", bea.app_password);
    assert_eq!(submit(site.addr, "/admin/confirm", &bea.cookie, &form).await.status, 403);
    let page = site.get("/admin", &bea.cookie).await;
    assert!(page.status == 403 && page.body.contains("/oidc/confirm"), "{page:?}");

    let attempt = Attempt::of(&site.get("/oidc/confirm", &bea.cookie).await);
    let login = attempt.finish(&site, &mock.authorize(&attempt.request(), "1"), "192.0.2.1").await;
    assert_eq!(login.header("location"), "/admin");
    assert_eq!(site.get("/admin", login.cookie()).await.status, 200);
    site.assert_fails(&format!("account reset {}", bea.jid), "identity provider").await;
}
