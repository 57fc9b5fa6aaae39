//! Reads a repository's password, S3 keys and authority, and a peer token, from files, as people and other tools write them. No message repeats their content.

use crate::failure::Failure;
use isthmus_api::{ApiError, PeerToken, S3Keys, Secret};
use serde_json::Value;
use std::collections::BTreeMap;
use std::io::Read;
use std::path::Path;

/// A request to the admin API has at most 64 KiB.
const FILE_BYTES_MAX: u64 = 24 << 10;

/// Values by their names, in lower case and without punctuation.
type Settings = BTreeMap<String, String>;

/// The password. As in restic, white space around it does not count.
pub fn password(path: &Path) -> Result<Secret, Failure> {
    match read(path)?.trim() {
        "" => Err(unusable(path, "it is empty")),
        password => Ok(Secret(password.to_owned())),
    }
}

/// A token for pairing. Another secret, given by mistake, is not sent anywhere.
pub fn peer_token(path: &Path) -> Result<Secret, Failure> {
    let token = password(path)?;
    PeerToken::decode(&token.0).map_err(|why| unusable(path, why))?;
    Ok(token)
}

/// Certificates as PEM.
pub fn certificates(path: &Path) -> Result<String, Failure> {
    match read(path)? {
        pem if pem.contains("PRIVATE KEY") => Err(unusable(
            path,
            "it holds a private key: give only the authority's certificate",
        )),
        pem if pem.contains("BEGIN CERTIFICATE") => Ok(pem),
        _ => Err(unusable(path, "it holds no certificate in PEM format")),
    }
}

/// The keys, and the region if the file names one.
pub fn credentials(
    path: &Path,
    profile: Option<&str>,
) -> Result<(S3Keys, Option<String>), Failure> {
    parse(&read(path)?, profile).map_err(|why| unusable(path, &why))
}

fn parse(text: &str, profile: Option<&str>) -> Result<(S3Keys, Option<String>), String> {
    let mut sections = sections(text);
    let only = sections
        .keys()
        .next()
        .filter(|_| sections.len() == 1)
        .cloned();
    let name = profile
        .map(str::to_owned)
        .or(only)
        .unwrap_or_else(|| "default".to_owned());
    let settings = match sections.remove(&name) {
        None if !sections.is_empty() => {
            return Err(format!(
                "it has no section [{name}]: name one with --profile"
            ));
        }
        settings => settings.unwrap_or_default(),
    };
    let get = |names: &[&str]| {
        let found = names
            .iter()
            .find_map(|it| settings.get(*it).or(settings.get(&format!("aws{it}"))));
        found.filter(|it| !it.is_empty()).cloned()
    };
    let lacks = |what| format!("it lacks a line {what}=…");
    let keys = S3Keys {
        access_key_id: Secret(
            get(&["accesskeyid", "accesskey"]).ok_or_else(|| lacks("AWS_ACCESS_KEY_ID"))?,
        ),
        secret_access_key: Secret(
            get(&["secretaccesskey", "secretkey"]).ok_or_else(|| lacks("AWS_SECRET_ACCESS_KEY"))?,
        ),
        session_token: get(&["sessiontoken"]).map(Secret),
    };
    Ok((keys, get(&["region", "defaultregion"])))
}

/// The sections of an INI file. A shell's assignments, JSON, YAML and the CSV of AWS's console are one section.
fn sections(text: &str) -> BTreeMap<String, Settings> {
    let mut sections: BTreeMap<String, Settings> = BTreeMap::new();
    let mut add = |section: &str, name: &str, value: &str| {
        let name = name
            .to_ascii_lowercase()
            .replace(|it: char| !it.is_ascii_alphanumeric(), "");
        sections
            .entry(section.to_owned())
            .or_default()
            .insert(name, unquoted(value).to_owned());
    };
    let lines = text.split(['\n', '\r']).map(str::trim);
    let lines = Vec::from_iter(lines.filter(|it| !it.is_empty() && !it.starts_with(['#', ';'])));
    if let Ok(Value::Object(outer)) = serde_json::from_str(text) {
        let inner = outer.values().filter_map(Value::as_object).flatten();
        for (name, value) in outer.iter().chain(inner) {
            value.as_str().inspect(|value| add("default", name, value));
        }
    } else if let [names, values] = lines[..]
        && names.contains(',')
        && !names.contains(['=', ':'])
    {
        (names.split(',').zip(values.split(',')))
            .for_each(|(name, value)| add("default", name, value));
    } else {
        let mut section = "default";
        for line in lines {
            if let Some((name, _)) = line.strip_prefix('[').and_then(|it| it.split_once(']')) {
                section = name.trim().trim_start_matches("profile ");
            } else if let Some(rest) = assignments(line) {
                let words = rest
                    .split([' ', '\t', ';'])
                    .take_while(|it| !it.starts_with('#'));
                (words.filter_map(|it| it.split_once('=')))
                    .for_each(|(name, value)| add(section, name, value));
            } else if let Some((name, value)) = line
                .trim_start_matches("$Env:")
                .trim_start_matches("$env:")
                .split_once(['=', ':'])
            {
                add(section, name, value.trim_end_matches(';'));
            }
        }
    }
    sections
}

/// What follows a shell's `export` or `set`.
fn assignments(line: &str) -> Option<&str> {
    let (word, rest) = line.split_once(char::is_whitespace)?;
    (word == "export" || word.eq_ignore_ascii_case("set")).then_some(rest)
}

/// A value without its quotes, or without a comment behind it.
fn unquoted(value: &str) -> &str {
    let value = value.trim();
    let quoted = ['"', '\'']
        .into_iter()
        .find_map(|quote| value.strip_prefix(quote)?.split_once(quote));
    quoted.map_or_else(
        || value.split_whitespace().next().unwrap_or_default(),
        |(inner, _)| inner,
    )
}

/// UTF-8, or UTF-16 with a byte order mark, as PowerShell writes it. `-` is standard input.
fn read(path: &Path) -> Result<String, Failure> {
    let mut bytes = Vec::new();
    let source = if path == Path::new("-") {
        Path::new("/dev/stdin")
    } else {
        path
    };
    let read = std::fs::File::open(source)
        .and_then(|it| it.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
    if read.map_err(|error| unusable(path, &error.to_string()))? as u64 > FILE_BYTES_MAX {
        return Err(unusable(path, "it is larger than 24 KiB"));
    }
    let wide = |rest: &[u8], unit: fn([u8; 2]) -> u16| {
        String::from_utf16(&Vec::from_iter(
            rest.as_chunks().0.iter().copied().map(unit),
        ))
        .ok()
    };
    let text = match &bytes[..] {
        [0xff, 0xfe, rest @ ..] => wide(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => wide(rest, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => String::from_utf8(rest.to_vec()).ok(),
    };
    let text = text.filter(|it| !it.contains('\0'));
    text.ok_or_else(|| unusable(path, "it is not text in UTF-8"))
}

fn unusable(path: &Path, why: &str) -> Failure {
    Failure::Refused(ApiError::new(format!("can't use {}", path.display())).because(why))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_found_in_the_files_that_s3_tools_write() {
        for text in [
            "AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=se/c+ret=\n",
            "# keys\r\nexport AWS_ACCESS_KEY_ID='id' # ours\r\nexport AWS_SECRET_ACCESS_KEY=\"se/c+ret=\"\r\n",
            "[other]\naws_access_key_id = no\n[default]\naws_access_key_id = id\naws_secret_access_key = se/c+ret=",
            "export AWS_ACCESS_KEY_ID=id AWS_SECRET_ACCESS_KEY=se/c+ret=;",
            "SET AWS_ACCESS_KEY_ID=id\r\nSET AWS_SECRET_ACCESS_KEY=se/c+ret=",
            "$Env:AWS_ACCESS_KEY_ID=\"id\"\n$env:AWS_SECRET_ACCESS_KEY = 'se/c+ret='",
            "[backups]\naccess_key = id\nsecret_key = se/c+ret=",
            "accessKeyID: id\nsecretAccessKey: se/c+ret=",
            r#"{"AccessKey": {"AccessKeyId": "id", "SecretAccessKey": "se/c+ret="}}"#,
            "Access key ID,Secret access key\nid,se/c+ret=\n",
        ] {
            let (keys, _) = parse(text, None).unwrap_or_else(|why| panic!("{text}: {why}"));
            assert_eq!(
                [keys.access_key_id.0, keys.secret_access_key.0],
                ["id", "se/c+ret="],
                "{text}"
            );
        }
    }

    #[test]
    fn a_file_that_is_unclear_or_incomplete_is_refused_without_its_content() {
        let two = "[one]\naws_access_key_id=hidden\n[two]\naws_access_key_id=hidden";
        assert!(parse(two, None).unwrap_err().contains("--profile"));
        assert_eq!(
            parse(two, Some("two")).unwrap_err(),
            "it lacks a line AWS_SECRET_ACCESS_KEY=…"
        );
        assert_eq!(
            parse("hidden", None).unwrap_err(),
            "it lacks a line AWS_ACCESS_KEY_ID=…"
        );
    }
}
