//! Matches the tables and columns of the two databases by name.
//!
//! The names come from the databases' catalogues, so the copy includes whatever a migration adds to both. Anything that
//! only one of them has must be listed here, or the copy fails.

use std::collections::BTreeMap;

use tokio_postgres::types::Type;

use super::CopyError;
use crate::StoreError;
use crate::postgres::group::{Key, fmuc_key, session_key};
use crate::postgres::schema::new_versions;
use crate::sql::Value;

/// The state of a cluster, which the nodes create.
const POSTGRES_ONLY_TABLES: &[&str] = &["dialback", "link", "pod", "position_batch", "service", "shard"];
const SQLITE_ONLY_COLUMNS: &[(&str, &str)] = &[("meta", "questions")];

/// A table in PostgreSQL, with the names and types of its columns.
pub struct TargetTable {
    pub name: String,
    pub columns: Vec<String>,
    pub types: Vec<Type>,
}

/// How to fill one table.
pub struct TablePlan {
    pub target: TargetTable,
    origins: Vec<Origin>,
}

/// Where a column gets its value. The indexes refer to the source's columns.
enum Origin {
    Column(usize),
    Constant(u32),
    Digest(fn(&str, &str) -> Key, [usize; 2]),
}

pub fn plan(mut source: BTreeMap<String, Vec<String>>, targets: Vec<TargetTable>) -> Result<Vec<TablePlan>, CopyError> {
    let mut plans = Vec::new();
    for target in targets {
        match source.remove(&target.name) {
            Some(columns) => plans.push(TablePlan::new(&columns, target)?),
            None if POSTGRES_ONLY_TABLES.contains(&target.name.as_str()) => {}
            None => return Err(CopyError::Missing(format!("table {}", target.name))),
        }
    }
    match source.keys().next() {
        Some(table) => Err(CopyError::Unknown(format!("table {table}"))),
        None => Ok(plans),
    }
}

impl TablePlan {
    fn new(source: &[String], target: TargetTable) -> Result<Self, CopyError> {
        let table = target.name.as_str();
        for column in source {
            if !target.columns.contains(column) && !SQLITE_ONLY_COLUMNS.contains(&(table, column.as_str())) {
                return Err(CopyError::Unknown(format!("column {table}.{column}")));
            }
        }
        let index = |column: &str| {
            let found = source.iter().position(|name| name == column);
            found.ok_or_else(|| CopyError::Missing(format!("column {table}.{column}")))
        };
        let (schema, oldest) = new_versions();
        let mut origins = Vec::new();
        for column in &target.columns {
            origins.push(match (table, column.as_str()) {
                ("meta", "schema") => Origin::Constant(schema),
                ("meta", "oldest") => Origin::Constant(oldest),
                ("lane", "n") => Origin::Constant(0),
                ("occupant", "key") => Origin::Digest(session_key, [index("jid")?, index("nick")?]),
                ("fmuc_key", "key") => Origin::Digest(fmuc_key, [index("origin")?, index("id")?]),
                _ => Origin::Column(index(column)?),
            });
        }
        Ok(Self { target, origins })
    }

    /// Converts a row of the source to one of the target.
    pub fn convert(&self, row: &[Value<'static>]) -> Result<Vec<Value<'static>>, StoreError> {
        let value = |origin: &Origin| match origin {
            Origin::Column(index) => row.get(*index).cloned(),
            Origin::Constant(number) => Some(Value::Int((*number).into())),
            Origin::Digest(digest, indexes) => match indexes.map(|index| row.get(index)) {
                [Some(Value::Text(a)), Some(Value::Text(b))] => Some(Value::Bytes(digest(a, b).to_vec().into())),
                _ => None,
            },
        };
        let converted: Option<_> = self.origins.iter().map(value).collect();
        converted.ok_or_else(|| StoreError::Corrupt(format!("a key in the table {} is not text", self.target.name)))
    }
}
