//! Converts the database-independent [`Value`] to and from PostgreSQL types.

use std::error::Error;

use bytes::BytesMut;
use tokio_postgres::Row;
use tokio_postgres::types::{FromSql, IsNull, ToSql, Type, to_sql_checked};

use super::session::PgError;
use crate::sql::{Columns, Corrupt, Field, Value};

type Converted<T> = Result<T, Box<dyn Error + Sync + Send>>;

impl ToSql for Value<'_> {
    fn to_sql(&self, type_: &Type, out: &mut BytesMut) -> Converted<IsNull> {
        match (self, type_) {
            (Self::Null, _) => Ok(IsNull::Yes),
            (Self::Int(n), &Type::BOOL) => (*n != 0).to_sql(type_, out),
            (Self::Int(n), &Type::INT2) => i16::try_from(*n)?.to_sql(type_, out),
            (Self::Int(n), &Type::INT4) => i32::try_from(*n)?.to_sql(type_, out),
            (Self::Int(n), &Type::INT8) => n.to_sql(type_, out),
            (Self::Text(text), &Type::TEXT) => text.to_sql(type_, out),
            (Self::Bytes(bytes), &Type::BYTEA) => bytes.to_sql(type_, out),
            _ => Err(format!("the value cannot be encoded as {type_}").into()),
        }
    }

    fn accepts(_: &Type) -> bool {
        true
    }

    to_sql_checked!();
}

impl FromSql<'_> for Value<'static> {
    fn from_sql(type_: &Type, raw: &[u8]) -> Converted<Self> {
        Ok(match *type_ {
            Type::BOOL => Self::Int(bool::from_sql(type_, raw)?.into()),
            Type::INT2 => Self::Int(i16::from_sql(type_, raw)?.into()),
            Type::INT8 => Self::Int(i64::from_sql(type_, raw)?),
            Type::TEXT => Self::from_utf8(raw),
            Type::BYTEA => Self::Bytes(raw.to_vec().into()),
            _ => return Err(format!("no field is stored as {type_}").into()),
        })
    }

    fn from_sql_null(_: &Type) -> Converted<Self> {
        Ok(Self::Null)
    }

    fn accepts(_: &Type) -> bool {
        true
    }
}

impl From<Corrupt> for PgError {
    fn from(Corrupt(why): Corrupt) -> Self {
        Self::Corrupt(why)
    }
}

pub fn columns(row: &Row) -> Result<Columns, PgError> {
    (0..row.len())
        .map(|n| row.try_get(n).map_err(|error| PgError::Corrupt(super::error::format_chain(&error))))
        .collect()
}

/// Decodes the first column of a row.
pub fn scalar<T: Field>(row: &Row) -> Result<T, PgError> {
    Ok(columns(row)?.get()?)
}

/// Decodes every row of a result.
pub fn decode_all<T>(rows: &[Row], read: impl Fn(&mut Columns) -> Result<T, Corrupt>) -> Result<Vec<T>, PgError> {
    rows.iter().map(|row| Ok(read(&mut columns(row)?)?)).collect()
}
