//! Completes the records in which a room keeps its federation.

use ciborium::Value;

use super::{Records, Room, field, get, is_true, number, set, set_if_missing};

/// The number of missing messages that a room lists. It only counts the others.
const MAX_MISSING_KEYS: usize = 2048;

fn find<'a>(records: &'a Records, kind: &str) -> Option<(&'a String, &'a Value)> {
    records.iter().find(|(key, _)| key.split(' ').next() == Some(kind))
}

/// The room that this one follows, if it is a copy.
pub fn source(records: &Records) -> Option<&Value> {
    get(find(records, "shares")?.1, "source")
}

/// Returns the records that are new or have changed.
pub fn complete(records: &Records, room: &Room, config: &Value) -> Records {
    let mut all = records.clone();
    if find(records, "lineage").is_none() {
        let mut lineage = Value::Null;
        set(&mut lineage, "admissions", Value::Map(Vec::new()));
        set(&mut lineage, "epochs", Value::Array(Vec::new()));
        set(&mut lineage, "ignores_members", false);
        all.insert(format!("lineage {}", room.jid), lineage);
    }
    let mut changed = Records::new();
    for (key, old) in all.into_iter().filter(|(_, record)| record.is_map()) {
        let mut record = old.clone();
        match key.split(' ').next() {
            Some("lineage") => {
                complete_lineage(&mut record, room);
                if let Some(source) = source(records).filter(|_| is_true(config, "owners.all_sites")) {
                    keep_local_entries(&mut record, source);
                }
            }
            Some("conversation") => complete_conversation(&mut record),
            Some("recovery") => complete_recovery(&mut record),
            _ => {}
        }
        if record != old {
            changed.insert(key, record);
        }
    }
    changed
}

fn complete_lineage(lineage: &mut Value, room: &Room) {
    // Release 0.4.0 ended no period when a site lost its last member. Only the loaded room can tell which sites have none.
    if !is_true(lineage, "counts_members") {
        set_if_missing(lineage, "ignores_members", true);
    }
    // Releases before 0.4.0 stored no refusals, so the audit must not cover their time.
    let has_epochs = get(lineage, "epochs").and_then(Value::as_array).is_some_and(|epochs| !epochs.is_empty());
    if get(lineage, "audit_start").is_none() && (room.has_peers || has_epochs) {
        set(lineage, "audit_start.after", room.head);
        set(lineage, "audit_start.time", room.now);
    }
}

/// Release 0.3.0 moved a room to the hub without recording which entries were written before.
fn keep_local_entries(lineage: &mut Value, source: &Value) {
    let admissions = get(lineage, "admissions").and_then(Value::as_map).into_iter().flatten();
    let periods = admissions.map(|(_, period)| period).chain(get(lineage, "departed"));
    let confirmed = number(source, "confirmed_through").unwrap_or(0);
    let last_local = periods.filter_map(|period| number(period, "head")).fold(confirmed, u64::min);
    set_if_missing(lineage, "local_through", last_local);
}

/// Release 0.2.0 did not record when the copies at the two ends were created. The time 0 stands for that.
fn complete_conversation(conversation: &mut Value) {
    let Some(mut sides) = get(conversation, "sides").and_then(Value::as_array).cloned() else { return };
    for side in &mut sides {
        if get(side, "room").is_none() || get(side, "session").is_some() {
            set_if_missing(side, "end", 0_u64);
        }
    }
    set(conversation, "sides", sides);
}

/// Release 0.3.0 listed the missing messages in the report.
fn complete_recovery(recovery: &mut Value) {
    if field(recovery, "missing").is_none()
        && let Some(mut keys) = get(recovery, "report.refused").and_then(Value::as_array).cloned()
    {
        let more = keys.len().saturating_sub(MAX_MISSING_KEYS) as u64;
        keys.truncate(MAX_MISSING_KEYS);
        set(recovery, "missing.keys", keys);
        set(recovery, "missing.more", more);
        set(recovery, "missing.is_unreported", false);
    }
}

#[cfg(test)]
mod tests {
    use super::super::from_json;
    use super::*;

    /// Completes the records of a room for all sites that has a peering, and returns the changed one of this `kind`.
    fn completed(records: &[(&str, &str)], kind: &str) -> Option<Value> {
        let room = Room { jid: "a@b".into(), head: 9, now: 77, has_peers: true, ..Room::default() };
        let config = from_json(r#"{"owners":{"all_sites":true}}"#);
        let mut records: Records = records.iter().map(|(kind, it)| (format!("{kind} a@b"), from_json(it))).collect();
        let changed = complete(&records, &room, &config);
        records.extend(changed.clone());
        assert_eq!(complete(&records, &room, &config), Records::new(), "a repetition changes nothing");
        find(&changed, kind).map(|(_, record)| record.clone())
    }

    #[test]
    fn audit_of_an_unaudited_room_starts_with_the_migration() {
        for records in [&[][..], &[("lineage", r#"{"admissions":{},"epochs":[]}"#)]] {
            let lineage = completed(records, "lineage").unwrap();
            assert_eq!(get(&lineage, "audit_start"), Some(&from_json(r#"{"after":9,"time":77}"#)));
            assert_eq!(is_true(&lineage, "ignores_members"), !records.is_empty());
        }
        let current = r#"{"counts_members":true,"audit_start":{"after":0,"time":0}}"#;
        assert_eq!(completed(&[("lineage", current)], "lineage"), None);
    }

    #[test]
    fn moved_room_keeps_its_earlier_entries_on_its_site() {
        let shares = ("shares", r#"{"source":{"confirmed_through":6}}"#);
        for (lineage, expected) in [("{}", 6), (r#"{"admissions":{"b":{"head":4}}}"#, 4), (r#"{"local_through":0}"#, 0)]
        {
            let completed = completed(&[shares, ("lineage", lineage)], "lineage").unwrap();
            assert_eq!(number(&completed, "local_through"), Some(expected), "{lineage}");
        }
    }

    #[test]
    fn conversation_gets_the_ends_that_have_existed() {
        let record = r#"{"sides":[{"room":null},{"room":"a@c"},{"room":"a@c","session":1},{"end":null}]}"#;
        let expected =
            r#"{"sides":[{"room":null,"end":0},{"room":"a@c"},{"room":"a@c","session":1,"end":0},{"end":null}]}"#;
        assert_eq!(completed(&[("conversation", record)], "conversation"), Some(from_json(expected)));
    }

    #[test]
    fn refused_messages_of_a_recovery_count_as_missing() {
        let recovery = completed(&[("recovery", r#"{"report":{"refused":[3,5]}}"#)], "recovery").unwrap();
        assert_eq!(get(&recovery, "missing"), Some(&from_json(r#"{"keys":[3,5],"more":0,"is_unreported":false}"#)));
    }
}
