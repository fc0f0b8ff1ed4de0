//! Reads the values of JSON in any format.
//!
//! A [`Value`] can take a hundred times the memory of its text. So a body stays [`Raw`], and only the parts that a
//! format reads become values, each within a limit.

use std::fmt;

use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::Value;
use serde_json::value::RawValue;

use super::Error;

/// The limit for one alert, and for the fields of any other message. Slack allows 50 blocks and 100 attachments.
pub(super) const MAX_VALUES: usize = 20_000;
/// The limit for the JSON in the fields of a message, whose markup is rewritten in several copies.
pub(super) const MAX_SELECTED_BYTES: usize = 1 << 20;

/// The text of a valid JSON value.
#[derive(Clone, Copy)]
pub(super) struct Raw<'a>(&'a str);

impl<'a> Raw<'a> {
    pub const NULL: Self = Self("null");

    pub fn parse(json: &'a str) -> Result<Self, Error> {
        serde_json::from_str::<Count>(json)?;
        Ok(Self(json.trim_start()))
    }

    pub fn is_object(self) -> bool {
        self.0.starts_with('{')
    }

    pub fn is_array(self) -> bool {
        self.0.starts_with('[')
    }

    /// The named fields of an object, in one pass. A missing one is null, and any other value has none.
    pub fn fields<const N: usize>(self, names: [&str; N]) -> Result<[Self; N], Error> {
        if !self.is_object() {
            return Ok([Self::NULL; N]);
        }
        Ok(serde_json::Deserializer::from_str(self.0).deserialize_map(Fields(names))?)
    }

    /// An object with only the named fields.
    pub fn select<const N: usize>(self, names: [&str; N]) -> Result<Value, Error> {
        let fields = self.fields(names)?;
        if fields.iter().map(|raw| raw.0.len()).sum::<usize>() > MAX_SELECTED_BYTES
            || fields.into_iter().map(Self::count).sum::<Result<usize, _>>()? > MAX_VALUES
        {
            return Err(Error::TooComplex);
        }
        names.into_iter().zip(fields).map(|(name, raw)| Ok((name, raw.to_value()?))).collect()
    }

    /// Visits the elements of an array until `visit` fails. Any other value has none.
    pub fn for_each_item(self, visit: impl FnMut(Self) -> Result<(), Error>) -> Result<(), Error> {
        if !self.is_array() {
            return Ok(());
        }
        serde_json::Deserializer::from_str(self.0).deserialize_seq(Items(visit))?
    }

    pub fn to_value(self) -> Result<Value, Error> {
        // A value and its separator take at least two bytes.
        if self.0.len() > 2 * MAX_VALUES && self.count()? > MAX_VALUES {
            return Err(Error::TooComplex);
        }
        Ok(serde_json::from_str(self.0)?)
    }

    fn count(self) -> Result<usize, Error> {
        Ok(serde_json::from_str::<Count>(self.0)?.0)
    }
}

/// The elements of an array. Any other value has none.
pub(super) fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

/// A value as it is shown to people. It is empty for null.
pub(super) fn display(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

impl From<serde_json::Error> for Error {
    fn from(error: serde_json::Error) -> Self {
        Self::InvalidJson(error.to_string())
    }
}

struct Fields<'n, const N: usize>([&'n str; N]);

impl<'de, const N: usize> Visitor<'de> for Fields<'_, N> {
    type Value = [Raw<'de>; N];

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut found = [Raw::NULL; N];
        while let Some((key, value)) = map.next_entry::<String, &RawValue>()? {
            if let Some(index) = self.0.iter().position(|name| *name == key) {
                found[index] = Raw(value.get());
            }
        }
        Ok(found)
    }
}

struct Items<F>(F);

impl<'de, F: FnMut(Raw<'de>) -> Result<(), Error>> Visitor<'de> for Items<F> {
    type Value = Result<(), Error>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an array")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut array: A) -> Result<Self::Value, A::Error> {
        let mut result = Ok(());
        // The parser fails unless the array is read to its end.
        while let Some(item) = array.next_element::<&RawValue>()? {
            result = result.and_then(|()| self.0(Raw(item.get())));
        }
        Ok(result)
    }
}

/// The number of values in a document. Unlike `IgnoredAny`, it checks the strings, the numbers and the depth.
struct Count(usize);

impl<'de> Deserialize<'de> for Count {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self(1))
    }
}

impl<'de> Visitor<'de> for Count {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("any value")
    }

    fn visit_unit<E>(self) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_bool<E>(self, _: bool) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_str<E>(self, text: &str) -> Result<Self, E> {
        // `Value` parses the string under this key as a further document.
        Ok(if text == "$serde_json::private::RawValue" { Self(MAX_VALUES) } else { self })
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut array: A) -> Result<Self, A::Error> {
        while let Some(Self(count)) = array.next_element()? {
            self.0 += count;
        }
        Ok(self)
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((Self(key), Self(value))) = map.next_entry()? {
            self.0 += key.max(value);
        }
        Ok(self)
    }
}
