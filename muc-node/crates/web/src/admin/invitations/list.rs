//! Finds the people in a list that was pasted from a mail program, a spreadsheet or a document.
//!
//! An address identifies a person wherever it stands. Without one, a line must be one name, because "Lee, Ann" and
//! "Ann Lee, Bosun" cannot be told from two people.

use std::ops::Range;

use warren_accounts::suggest_username;

const MAX_NAME_WORDS: usize = 5;
const BULLETS: [char; 10] = ['@', '-', '*', '+', '•', '·', '◦', '▪', '–', '\u{f0b7}'];
/// The words of which the heading of a column consists.
const HEADING_WORDS: [&str; 16] = [
    "address", "display", "e", "email", "family", "first", "full", "given", "last", "mail", "name", "names", "surname",
    "to", "user", "username",
];
/// A cell of [`HEADING_WORDS`] with one of these makes its whole row a heading. The others can also be names.
const COLUMN_WORDS: [&str; 5] = ["email", "mail", "name", "surname", "username"];
/// A line with one of these is a title or a total.
const SUMMARY_WORDS: [&str; 14] = [
    "count",
    "crew",
    "employees",
    "gesamt",
    "list",
    "members",
    "participants",
    "people",
    "persons",
    "roster",
    "staff",
    "subtotal",
    "summe",
    "total",
];
const CELL_SEPARATORS: [char; 4] = [',', ';', '\t', '|'];
const NOT_A_PERSON: &str = "this looks like a heading or a total. If it is a person, invite this person alone";

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Entry {
    /// The part of the list that names the person.
    pub text: String,
    pub username: Result<String, &'static str>,
}

pub(super) fn parse(list: &str) -> Vec<Entry> {
    let lines = list.split(['\n', '\r']).map(|line| line.trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}'));
    let lines: Vec<_> = lines.filter(|line| line.contains(char::is_alphanumeric) && !is_markup(line)).collect();
    let table = table_rows(&lines);
    let entries = lines.iter().enumerate().flat_map(|(index, line)| {
        if table.contains(&index) || !addresses(line).is_empty() {
            return parse_line(line);
        }
        vec![Entry { text: (*line).to_owned(), username: Err(NOT_A_PERSON) }]
    });
    entries.collect()
}

/// A Markdown fence, or the line with which Excel names the separator of a CSV file.
fn is_markup(line: &str) -> bool {
    let line = line.trim_start_matches('"').to_lowercase();
    ["```", "~~~", "sep="].iter().any(|start| line.starts_with(start))
}

/// The indexes of the lines without the title above a table and the total below it.
fn table_rows(lines: &[&str]) -> Range<usize> {
    let is_row = |line: &&str| line.contains(['\t', '|']) || line.contains([',', ';']) && !addresses(line).is_empty();
    let heading = lines.iter().position(|line| is_column_heading(line));
    match (lines.iter().position(is_row), lines.iter().rposition(is_row)) {
        (Some(first), Some(last)) if first < last => heading.unwrap_or(first).min(first)..last + 1,
        _ => heading.unwrap_or(0)..lines.len(),
    }
}

fn plain_words(text: &str) -> Vec<String> {
    text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty()).map(str::to_lowercase).collect()
}

fn is_column_heading(line: &str) -> bool {
    line.split(CELL_SEPARATORS).map(plain_words).any(|words| {
        words.iter().all(|word| HEADING_WORDS.contains(&word.as_str()))
            && words.iter().any(|word| COLUMN_WORDS.contains(&word.as_str()))
    })
}

fn parse_line(line: &str) -> Vec<Entry> {
    let entry = |text: &str, username| Entry { text: text.to_owned(), username };
    match addresses(line)[..] {
        // Outlook separates the recipients that it knows by name in this way.
        [] => line.split("; ").map(|part| entry(part, from_name(part))).collect(),
        [address] => vec![entry(line, from_address(address))],
        ref all => all.iter().map(|address| entry(address, from_address(address))).collect(),
    }
}

/// Each address appears once, although a link repeats it.
fn addresses(line: &str) -> Vec<&str> {
    let words = line.split(|c: char| c.is_whitespace() || "\"“”<>,;:()[]|".contains(c));
    let words = words.map(|word| word.trim_matches(|c: char| !c.is_alphanumeric()));
    let mut found: Vec<&str> = Vec::new();
    for address in words.filter(|word| word.contains('@')) {
        if !found.iter().any(|known| known.eq_ignore_ascii_case(address)) {
            found.push(address);
        }
    }
    found
}

fn from_address(address: &str) -> Result<String, &'static str> {
    // A subaddress (RFC 5233) is not part of the name.
    let mailbox = address.split(['+', '@']).next().unwrap_or_default();
    suggest_username(mailbox).ok_or("this address gives no username: write the name instead")
}

fn from_name(line: &str) -> Result<String, &'static str> {
    let text = without_remarks(line).replace(" - ", ",").replace(['–', '—'], ",");
    let is_name = |cell: &&str| cell.contains(char::is_alphabetic);
    let cells: Vec<_> = text.split(CELL_SEPARATORS).filter(is_name).map(without_marker).collect();
    let words: Vec<_> = cells.iter().flat_map(|cell| cell.split_whitespace()).collect();
    let plain_words = plain_words(&text);
    if text.contains([':', '=', '#'])
        || is_column_heading(&text)
        || plain_words.iter().all(|word| HEADING_WORDS.contains(&word.as_str()))
        || plain_words.iter().any(|word| SUMMARY_WORDS.contains(&word.as_str()))
        || words.iter().any(|word| !word.contains(char::is_alphabetic) && word.contains(char::is_numeric))
    {
        return Err(NOT_A_PERSON);
    }
    // A spreadsheet has the given name and the family name in two columns.
    let is_one_name = cells.len() == 1 || cells.len() == 2 && words.len() == 2 && text.contains(['\t', '|']);
    let has_conjunction = words.iter().any(|word| ["and", "&"].contains(word));
    let username = suggest_username(&words.join(" "));
    username
        .filter(|_| is_one_name && !has_conjunction && words.len() <= MAX_NAME_WORDS)
        .ok_or("write only one name in this line, such as Ann Lee, or an email address")
}

/// Removes what stands in parentheses or brackets.
fn without_remarks(line: &str) -> String {
    let mut parts = line.split(['(', '[']);
    let first = parts.next().unwrap_or_default();
    parts
        .map(|part| part.split_once([')', ']']).map_or("", |(_, rest)| rest))
        .fold(first.to_owned(), |all, it| all + it)
}

/// Removes the bullet or the number of a list item.
fn without_marker(cell: &str) -> &str {
    let cell = cell.trim_start_matches(|c: char| c.is_whitespace() || BULLETS.contains(&c));
    let after_digits = cell.trim_start_matches(|c: char| c.is_ascii_digit());
    if after_digits.len() < cell.len() { after_digits.strip_prefix(['.', ')', ' ']).unwrap_or(cell) } else { cell }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `?` stands for an entry with an error.
    fn usernames(list: &str) -> String {
        let names: Vec<_> =
            parse(list).into_iter().map(|entry| entry.username.unwrap_or_else(|_| "?".into())).collect();
        names.join(" ")
    }

    #[test]
    fn recipients_of_a_mail_give_one_username_each() {
        for (list, expected) in [
            ("dora@example.org, emil@example.org", "dora emil"),
            ("Ole Dahl <ole.dahl@example.org>", "ole.dahl"),
            ("To: \"Dahl, Ole\" <Ole.Dahl@example.org>; 'Lee, Ann' <ann+crew@example.org>;", "ole.dahl ann"),
            ("'ole@example.org' <ole@example.org<mailto:ole@example.org>>", "ole"),
            ("[Ann](mailto:ann@example.org) sean.o'neil@example.org.", "ann sean.oneil"),
            ("Ann Lee; Bob Ray", "ann.lee bob.ray"),
        ] {
            assert_eq!(usernames(list), expected, "{list}");
        }
    }

    #[test]
    fn rows_of_a_table_give_one_username_each() {
        for (list, expected) in [
            ("\u{feff}Name,E-mail\r\n\"Lee, Ann\",al@example.org\r\n,\r\n", "? al"),
            ("First name\tLast name\n1\tAnn\tLee\nBob Ray\t\t\nCy\tDoe\tcy@example.org", "? ann.lee bob.ray cy"),
            ("| Name |\n| --- |\n| Ann Lee |", "? ann.lee"),
        ] {
            assert_eq!(usernames(list), expected, "{list}");
        }
    }

    #[test]
    fn lines_around_a_table_get_no_username() {
        for (list, expected) in [
            ("sep=;\nName;E-mail\nAnn Lee;al@example.org", "? al"),
            ("\"sep=,\"\nAnn Lee\n```csv\nBob Ray\n```\n~~~ text", "ann.lee bob.ray"),
            ("RV Aurora\t\t\nAnn\tLee\nBob\tRay\nTotal\t2\nPrinted Monday", "? ann.lee bob.ray ? ?"),
            ("RV Aurora\nAnn Lee,al@example.org\nBob Ray,br@example.org\nAltogether,2", "? al br ?"),
            ("Night watch\nName\nAnn Lee\n1 people", "? ? ann.lee ?"),
            ("# Aurora\nName\tRole\nSpring 2026\nSum: 3", "? ? ? ?"),
            ("Ann Lee\nbob@example.org\ncy@example.org\nİpek Kaya", "ann.lee bob cy ipek.kaya"),
        ] {
            assert_eq!(usernames(list), expected, "{list}");
        }
    }

    #[test]
    fn markers_and_remarks_of_a_document_are_dropped() {
        for line in
            ["1. Ann Lee", "2)\tAnn\u{a0}Lee", "• Ann Lee (Bosun)", "- [ ] Ann Lee,", "\u{f0b7}\tAnn Lee.", "@ann.lee"]
        {
            assert_eq!(usernames(line), "ann.lee", "{line}");
        }
        assert_eq!(usernames("Dr. Jean-Luc Roy\n3po"), "dr.jean-luc.roy 3po");
    }

    #[test]
    fn ambiguous_line_is_an_error() {
        for line in ["Lee, Ann", "Ann Lee, Bob Ray", "Ann Lee\tBosun", "Ann Lee – Bosun", "Ann and Bob", "Deck crew:"]
        {
            assert_eq!(usernames(line), "?", "{line}");
        }
    }
}
