//! Guest links and waiting messages end together with the room or the message that they refer to.

use warren_model::LogRow;
use warren_room::ids::Keys;
use warren_room::payload::{Message, Payload};
use warren_store::accounts::GuestLinkRow;
use warren_xmpp::ns;

use super::*;

impl Site {
    /// Writes the message with the id `m{n}` to the log of [`ROOM`], or replaces it.
    pub(super) fn log_message(&self, n: u64, is_retracted: bool) {
        let message = Message { retracted: is_retracted.then(Default::default), ..Message::default() };
        let payload = Payload::Message(message).encode();
        let row = LogRow { id: Some(format!("m{n}").into()), payload, ..rows::message(n) };
        self.commit(rows::work(ROOM_ID.0, vec![if is_retracted { Row::UpsertLog(row) } else { Row::Log(row) }]));
    }

    fn replace_room(&self, old: RoomId, new: RoomId, address: &str) {
        self.commit(rows::work(old.0, vec![Row::RoomGone]));
        self.create_room(new.0, address);
    }

    fn count_waiting(&self) -> u64 {
        self.connect().unwrap().read(|db| db.count_inbox("ann")).unwrap()
    }

    /// Removes the id of its room from a link.
    fn unbind(&self, id: u64, declared: bool) {
        let unbind = |tx: &mut Transaction<'_>| {
            let link = tx.guest_links(UnixMs(0))?.into_iter().find(|link| link.id == id).unwrap();
            tx.put_guest_link(&GuestLinkRow { room_id: None, declared, ..link })
        };
        self.connect().unwrap().write(unbind).unwrap();
    }
}

impl Node {
    /// Creates a link for [`ROOM`] and one guest. Returns the link's id and token, and the guest's name and password.
    pub(super) async fn admit_guest(&self) -> (u64, String, String, Token) {
        let (link, url) = self
            .accounts
            .create_guest_link(ROOM.parse().unwrap(), LinkTerms { lifetime: HOUR, creator: None }, 9)
            .await
            .unwrap();
        let token = url.expose().rsplit('/').next().unwrap();
        let (guest, password) = self.accounts.redeem_guest_link(token, None).await.unwrap();
        (link.id, token.to_owned(), guest.name, password)
    }
}

#[tokio::test]
async fn link_and_guests_end_with_their_room() {
    let site = Site::new();
    let node = site.node();
    let (_, token, guest, password) = node.admit_guest().await;
    node.connect(&guest, password.expose(), "a").await;
    site.replace_room(ROOM_ID, RoomId(2), ROOM);
    assert_eq!(node.accounts.guest_link(&token).await, Ok(None));
    node.expect("the guest access has expired").await;
    assert_eq!(node.accounts.guest_links().await, Ok(Vec::new()));
    assert!(node.members(&Group::GuestsOf(ROOM_ID)).is_empty() && node.members(&Group::GuestsOf(RoomId(2))).is_empty());
}

#[tokio::test]
async fn guests_end_with_a_room_that_ends_while_the_node_is_down() {
    let site = Site::new();
    let (_, _, guest, password) = site.node().admit_guest().await;
    site.replace_room(ROOM_ID, RoomId(2), ROOM);
    let refusal = site.node().log_in("PLAIN", &guest, password.expose()).await.err();
    assert_eq!(refusal, Some(SaslCondition::CredentialsExpired));
}

#[tokio::test]
async fn unbound_link_adopts_the_room_at_its_address_unless_its_declaration_is_gone() {
    let site = Site::new();
    let node = site.node();
    let (of_earlier_release, _, kept, _) = node.admit_guest().await;
    let (of_deleted_declaration, ..) = node.admit_guest().await;
    drop(node);
    site.unbind(of_earlier_release, false);
    site.unbind(of_deleted_declaration, true);

    let node = site.node();
    let links = node.accounts.guest_links().await.unwrap();
    assert_eq!(links.iter().map(|link| link.id).collect::<Vec<_>>(), [of_earlier_release]);
    assert_eq!(node.members(&Group::GuestsOf(ROOM_ID)), [kept]);
}

#[tokio::test]
async fn waiting_messages_end_with_their_source() {
    const TEA: &str = "tea@rooms.example.org";
    for is_swept in [false, true] {
        let site = Site::new();
        site.create_room(2, TEA);
        let node = site.node();
        node.add("ann", &[]).await;
        node.invite("tea");
        for n in 1..=3 {
            site.log_message(n, false);
            node.mention(n);
        }
        assert!(node.remaining_output().await.is_empty());
        assert_eq!(site.count_waiting(), 4);

        site.replace_room(RoomId(2), RoomId(3), TEA);
        site.commit(rows::trim(ROOM_ID.0, 1, 0));
        site.log_message(2, true);
        if is_swept {
            node.accounts.sweep_inboxes(Default::default()).await;
            assert_eq!(site.count_waiting(), 1);
        }
        let (session, _) = node.connect("ann", "secret", "a").await;
        node.accounts.set_reachability(&session.to_bare(), warren_gateway::Reachability::Available);
        node.expect("id='m3'").await;
        assert_eq!(node.remaining_output().await, Vec::<String>::new());
    }
}

#[tokio::test]
async fn erasure_deletes_the_copies_that_wait_for_others() {
    let site = Site::new();
    let node = site.node();
    node.add("ann", &[]).await;
    node.invite("ops");
    // More than one page of messages
    site.configure(|settings| settings.clients.limits.max_offline_messages = 200);
    for n in 1..=101 {
        site.log_message(n, n > 1);
        node.mention(n);
    }
    assert!(node.remaining_output().await.is_empty());
    let bob = "bob@example.org".parse().unwrap();
    for (dry_run, remaining) in [(true, 102), (false, 1)] {
        node.accounts.erase(&bob, dry_run).await.unwrap();
        assert_eq!(site.count_waiting(), remaining);
    }
}

#[tokio::test]
async fn erasure_deletes_the_waiting_private_messages_of_that_user() {
    let site = Site::new();
    let node = site.node();
    node.add("ann", &[]).await;
    let room = rows::room(ROOM_ID.0, ROOM);
    for name in ["bob", "cy"] {
        let id = Keys::new(&room.secret, &room.jid).occupant_id(&format!("{name}@example.org").parse().unwrap(), false);
        node.receive(&format!(
            "<message type='chat' from='{ROOM}/{name}' to='ann@example.org'><body>{name}</body>\
             <x xmlns='{}'/><occupant-id xmlns='{}' id='{id}'/></message>",
            ns::MUC_USER,
            ns::OCCUPANT_ID
        ));
    }
    assert!(node.remaining_output().await.is_empty());
    assert_eq!(site.count_waiting(), 2);
    node.accounts.erase(&"bob@example.org".parse().unwrap(), false).await.unwrap();
    assert_eq!(site.count_waiting(), 1);
}
