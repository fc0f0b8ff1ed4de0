//! Tests against real Prosody and ejabberd, with one user on the node's own server and one on the other server.

use warren_testkit::peers::world::Site as At;
use warren_testkit::peers::{User, World, body_of};

use crate::common::{ComponentSite, NodeProcess, SECRET, TIMEOUT, manifest, run};

/// A node connected to one of the two servers.
struct Deployment {
    site: ComponentSite,
    room: String,
    node: NodeProcess,
}

impl Deployment {
    async fn start(world: &World, at: At) -> Self {
        let access = world.access(at, at.rooms()).unwrap();
        let site = ComponentSite::new(access.addr);
        let yaml = manifest(access.addr)
            .replace("rooms.wonderland.lit", at.rooms())
            .replace("[wonderland.lit]", &format!("[{}]", at.domain()))
            .replace(SECRET, &access.secret);
        site.write_manifest("site.yaml", &yaml);
        let node = site.serve();
        node.wait_for_log("the link is up").await;
        Self { room: format!("lobby@{}", at.rooms()), node, site }
    }

    async fn assert_delivered(&self, from: &User, to: &mut User, body: &str) {
        let room = &self.room;
        from.send(&format!("<message type='groupchat' to='{room}' id='{body}'><body>{body}</body></message>"))
            .await
            .unwrap();
        to.expect(body, TIMEOUT, |s| body_of(s).as_deref() == Some(body)).await.unwrap();
    }

    /// Checks that a user of this server and a user of the other can exchange messages, also after SIGKILL and a
    /// restart.
    async fn check_users_of_both_servers(mut self, mut home_user: User, mut foreign_user: User) {
        home_user.join(&self.room, "Here", TIMEOUT).await.unwrap();
        foreign_user.join(&self.room, "There", TIMEOUT).await.unwrap();
        self.assert_delivered(&home_user, &mut foreign_user, "question").await;
        self.assert_delivered(&foreign_user, &mut home_user, "answer").await;

        self.node.kill().await;
        self.node = self.site.serve();
        self.node.wait_for_log("the link is up").await;
        let room = self.room.clone();
        let occupant_jid = |nick: &str| format!("{room}/{nick}");
        assert_eq!(foreign_user.self_ping(&occupant_jid("There"), TIMEOUT).await.unwrap().attr("type"), Some("result"));
        let restarted = Deployment { room: self.room, node: self.node, site: self.site };
        restarted.assert_delivered(&foreign_user, &mut home_user, "still-there").await;
        restarted.assert_delivered(&home_user, &mut foreign_user, "still-here").await;

        let Deployment { mut node, site, room } = restarted;
        node.signal("TERM");
        assert!(node.wait_for_exit().await.success(), "{}", node.log());
        let log = run(&["log", &room, "--store", &site.store_url()], site.dir.path()).await;
        let messages: Vec<_> = log.out.lines().filter(|line| line.contains(" message ")).collect();
        assert_eq!(messages.len(), 4, "{}", log.out);
        assert!(!log.out.contains(" leave "), "{}", log.out);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rooms_work_behind_prosody_and_ejabberd() {
    let world = World::builder().tls(false).start().await.unwrap();
    let (alice, hamlet) =
        (world.user(At::Wonderland, "alice").await.unwrap(), world.user(At::Denmark, "hamlet").await.unwrap());
    Deployment::start(&world, At::Wonderland).await.check_users_of_both_servers(alice, hamlet).await;
    let (hatter, ophelia) =
        (world.user(At::Wonderland, "hatter").await.unwrap(), world.user(At::Denmark, "ophelia").await.unwrap());
    Deployment::start(&world, At::Denmark).await.check_users_of_both_servers(ophelia, hatter).await;
    world.stop().await.unwrap();
}
