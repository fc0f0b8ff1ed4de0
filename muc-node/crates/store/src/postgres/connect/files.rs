//! The libpq password file (`~/.pgpass`) and connection service file (`~/.pg_service.conf`).

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use super::conninfo::{ConnInfo, Environment};

/// A path in the user's home directory.
pub fn in_home(env: Environment<'_>, name: &str) -> Option<PathBuf> {
    env("HOME").map(|home| Path::new(&home).join(name))
}

/// The parameters of a service, from the user's service file or else from the system's.
pub fn service(name: &str, env: Environment<'_>) -> Result<ConnInfo, String> {
    let user = env("PGSERVICEFILE").map(PathBuf::from).or_else(|| in_home(env, ".pg_service.conf"));
    let system = env("PGSYSCONFDIR").map(|dir| Path::new(&dir).join("pg_service.conf"));
    for file in user.into_iter().chain(system) {
        let text = match fs::read_to_string(&file) {
            Ok(text) => text,
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            Err(error) => return Err(format!("cannot read the service file {}: {error}", file.display())),
        };
        if let Some(info) = section(&text, name).map_err(|why| format!("service file {}: {why}", file.display()))? {
            return Ok(info);
        }
    }
    Err("the service is not defined in ~/.pg_service.conf: set PGSERVICEFILE to the file that defines it".to_owned())
}

fn section(text: &str, name: &str) -> Result<Option<ConnInfo>, String> {
    let header = format!("[{name}]");
    let mut lines =
        (1..).zip(text.lines().map(str::trim)).filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
    if !lines.any(|(_, line)| line == header) {
        return Ok(None);
    }
    let mut info = ConnInfo::default();
    for (number, line) in lines.take_while(|(_, line)| !line.starts_with('[')) {
        let (name, value) = line.split_once('=').ok_or_else(|| format!("line {number} is not name=value"))?;
        info.set(name, value.into()).map_err(|_| format!("line {number} does not set a libpq parameter"))?;
    }
    Ok(Some(info))
}

/// The password on the first line that matches `[host, port, database, user]`.
///
/// The error explains why an existing file was ignored.
pub fn password(file: &Path, key: [&str; 4]) -> Result<Option<String>, String> {
    let Ok(metadata) = fs::metadata(file) else { return Ok(None) };
    if metadata.permissions().mode() & 0o077 != 0 {
        return Err(format!("the password file {} is ignored because others can access it: chmod 600", file.display()));
    }
    let text =
        fs::read_to_string(file).map_err(|e| format!("cannot read the password file {}: {e}", file.display()))?;
    let matching = |line| {
        let mut fields = fields(line).into_iter();
        let matches = key.iter().all(|wanted| fields.next().is_some_and(|field| field == "*" || field == *wanted));
        fields.next().filter(|_| matches)
    };
    Ok(text.lines().filter(|line| !line.starts_with('#')).find_map(matching))
}

/// Splits at colons. A backslash escapes the next character.
fn fields(line: &str) -> Vec<String> {
    let (mut fields, mut field) = (Vec::new(), String::new());
    let mut chars = line.chars();
    while let Some(c) = chars.next() {
        match c {
            ':' => fields.push(std::mem::take(&mut field)),
            '\\' => field.push(chars.next().unwrap_or('\\')),
            c => field.push(c),
        }
    }
    fields.push(field);
    fields
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_matching_line_of_a_private_password_file_is_used() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, "#a:*:*:*:comment\nb:*:*:*:other\na:5432:*:u:x\\:y\\\\\n*:*:*:u:last\n").unwrap();
        let lookup = |host, user| password(file.path(), [host, "5432", "db", user]);
        assert_eq!(lookup("a", "u"), Ok(Some("x:y\\".to_owned())));
        assert_eq!(lookup("c", "u"), Ok(Some("last".to_owned())));
        assert_eq!(lookup("c", "v"), Ok(None));
        fs::set_permissions(&file, fs::Permissions::from_mode(0o644)).unwrap();
        assert!(lookup("a", "u").unwrap_err().contains("chmod 600"));
    }
}
