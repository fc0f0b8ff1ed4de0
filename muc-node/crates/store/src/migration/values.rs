//! The step that completes the JSON and CBOR values of earlier releases: objects, room configurations and records.
//!
//! It edits untyped values, so that a later change of a stored type cannot change its result. Repeating it is harmless.
//! A value that cannot be decoded stays as it is.

mod alerts;
mod configs;
mod records;

use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

use ciborium::Value;

use crate::sql::{self, Columns, Corrupt, Statement};

const ROOMS: &str = "SELECT id, localpart || '@' || domain, object_uid = '' AND generation > 0, config, head, \
    coalesce((SELECT max(seq) FROM log WHERE log.room = room.id), 0), \
    coalesce((SELECT at FROM log WHERE log.room = room.id ORDER BY seq DESC LIMIT 1), 0), \
    EXISTS (SELECT 1 FROM peering WHERE peering.room = room.id), \
    EXISTS (SELECT 1 FROM legacy_room WHERE legacy_room.room = room.id AND legacy_room.head > 0) \
    FROM room WHERE id > ?1 ORDER BY id LIMIT 500";
const RECORDS: &str = "SELECT room, key, body FROM room_record \
    WHERE room IN (SELECT id FROM room WHERE id > ?1 ORDER BY id LIMIT 500) \
    AND (key LIKE 'lineage %' OR key LIKE 'shares %' OR key LIKE 'conversation %' OR key LIKE 'recovery %')";
const OBJECTS: &str = "SELECT kind, namespace, name, body FROM object";

/// What the store knows about a room, apart from its configuration and its records.
#[derive(Debug, Default)]
struct Room {
    jid: String,
    /// A FederatedRoom has declared the room, and has been deleted.
    was_declared: bool,
    head: u64,
    /// The later of the time of the migration and that of the last log entry.
    now: u64,
    has_peers: bool,
}

/// A room's records by their keys.
type Records = BTreeMap<String, Value>;

#[derive(Clone, Copy, Debug)]
enum Stage {
    RoomsAfter(i64),
    Objects,
    Alerts,
}

/// The progress of the step.
#[derive(Debug)]
pub struct Conversion {
    stage: Stage,
    now: u64,
    /// The rooms that release 83d0614 has used, each with whether it has a peering.
    legacy_rooms: BTreeMap<String, bool>,
    alerts: alerts::Conversion,
}

impl Conversion {
    #[expect(clippy::disallowed_methods, reason = "a migration is not part of the deterministic core")]
    pub fn start() -> Self {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
        Self {
            stage: Stage::RoomsAfter(-1),
            now: u64::try_from(now).unwrap_or(0),
            legacy_rooms: BTreeMap::new(),
            alerts: alerts::Conversion::default(),
        }
    }

    pub fn queries(&self) -> Option<Vec<Statement<'static>>> {
        match self.stage {
            Stage::RoomsAfter(id) => Some([ROOMS, RECORDS].map(|it| Statement::new(it, [sql::Value::Int(id)])).into()),
            Stage::Objects => Some(vec![Statement::new(OBJECTS, [])]),
            Stage::Alerts => self.alerts.queries(self.now),
        }
    }

    pub fn convert(&mut self, results: Vec<Vec<Columns>>) -> Result<Vec<Statement<'static>>, Corrupt> {
        let mut results = results.into_iter();
        let mut next = || results.next().unwrap_or_default();
        match self.stage {
            Stage::RoomsAfter(_) => self.convert_rooms(next(), next()),
            Stage::Objects => self.convert_objects(next()),
            Stage::Alerts => self.alerts.convert(results, self.now),
        }
    }

    fn convert_rooms(
        &mut self,
        rooms: Vec<Columns>,
        record_rows: Vec<Columns>,
    ) -> Result<Vec<Statement<'static>>, Corrupt> {
        let mut records_by_room = BTreeMap::<i64, Records>::new();
        for mut row in record_rows {
            let of_room = records_by_room.entry(row.get()?).or_default();
            let key = row.get()?;
            of_room.insert(key, decode(&row.get::<Vec<u8>>()?));
        }
        self.stage = Stage::Objects;
        let mut writes = Vec::new();
        for mut row in rooms {
            let id = row.get()?;
            self.stage = Stage::RoomsAfter(id);
            let jid = row.get()?;
            let was_declared = row.get()?;
            let old_config = decode(&row.get::<Vec<u8>>()?);
            let head = u64::max(row.get()?, row.get()?);
            let room = Room { jid, was_declared, head, now: self.now.max(row.get()?), has_peers: row.get()? };
            let is_legacy: bool = row.get()?;
            let old_records = records_by_room.remove(&id).unwrap_or_default();

            let mut config = old_config.clone();
            configs::complete_room(&mut config, &room, records::source(&old_records).is_some());
            if is_legacy {
                configs::state_trust(&mut config, room.has_peers);
                self.legacy_rooms.insert(room.jid.clone(), room.has_peers);
            }
            if old_config.is_map() && config != old_config {
                let sql = "UPDATE room SET config = ?2 WHERE id = ?1";
                writes.push(Statement::new(sql, [sql::Value::Int(id), encode(&config)]));
            }
            for (key, record) in records::complete(&old_records, &room, &config) {
                let sql = "INSERT INTO room_record (room, key, body) VALUES (?1, ?2, ?3) \
                           ON CONFLICT (room, key) DO UPDATE SET body = excluded.body";
                writes.push(Statement::new(sql, [sql::Value::Int(id), sql::Value::Text(key.into()), encode(&record)]));
            }
        }
        Ok(writes)
    }

    fn convert_objects(&mut self, objects: Vec<Columns>) -> Result<Vec<Statement<'static>>, Corrupt> {
        self.stage = Stage::Alerts;
        let mut writes = Vec::new();
        for mut row in objects {
            let kind = sql::Value::Int(row.get()?);
            let namespace: String = row.get()?;
            let name: String = row.get()?;
            let Ok(old) = serde_json::from_str::<Value>(&row.get::<String>()?) else { continue };
            let mut body = old.clone();
            configs::complete_object(&mut body, &self.legacy_rooms);
            if body != old {
                let body = serde_json::to_string(&body).map_err(|error| Corrupt(format!("object {name}: {error}")))?;
                let [namespace, name, body] = [namespace, name, body].map(|text| sql::Value::Text(text.into()));
                let sql = "UPDATE object SET body = ?4 WHERE kind = ?1 AND namespace = ?2 AND name = ?3";
                writes.push(Statement::new(sql, [kind, namespace, name, body]));
            }
        }
        Ok(writes)
    }
}

fn decode(bytes: &[u8]) -> Value {
    ciborium::from_reader(bytes).unwrap_or(Value::Null)
}

fn encode(value: &Value) -> sql::Value<'static> {
    let mut bytes = Vec::new();
    // Serialising plain data into a `Vec` cannot fail.
    let _ = ciborium::into_writer(value, &mut bytes);
    sql::Value::Bytes(bytes.into())
}

/// The field at a `path` of names with dots between them, even if it is null.
fn field<'a>(value: &'a Value, path: &str) -> Option<&'a Value> {
    path.split('.').try_fold(value, |value, name| {
        value.as_map()?.iter().find(|(key, _)| key.as_text() == Some(name)).map(|(_, value)| value)
    })
}

/// Like [`field`], but a null counts as absent.
fn get<'a>(value: &'a Value, path: &str) -> Option<&'a Value> {
    field(value, path).filter(|value| !value.is_null())
}

fn is_true(value: &Value, path: &str) -> bool {
    get(value, path).and_then(Value::as_bool) == Some(true)
}

fn number(value: &Value, path: &str) -> Option<u64> {
    get(value, path)?.as_integer()?.try_into().ok()
}

/// Sets a field, and creates the maps that lead to it.
fn set(value: &mut Value, path: &str, new: impl Into<Value>) {
    if value.is_null() {
        *value = Value::Map(Vec::new());
    }
    let Some(map) = value.as_map_mut() else { return };
    let (name, rest) = path.split_once('.').unwrap_or((path, ""));
    let index = map.iter().position(|(key, _)| key.as_text() == Some(name)).unwrap_or(map.len());
    if index == map.len() {
        map.push((name.into(), Value::Null));
    }
    if rest.is_empty() {
        map[index].1 = new.into();
    } else {
        set(&mut map[index].1, rest, new);
    }
}

fn set_if_missing(value: &mut Value, path: &str, new: impl Into<Value>) {
    if field(value, path).is_none() {
        set(value, path, new);
    }
}

#[cfg(test)]
fn from_json(json: &str) -> Value {
    serde_json::from_str(json).unwrap()
}
