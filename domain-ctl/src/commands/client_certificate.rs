//! `create certificate`. The key is made here and stays here: the cluster gets its public half, and then the certificate's digest.

use crate::arguments::CreateCertificate;
use crate::client::Client;
use crate::failure::Failure;
use crate::{output, timestamp};
use isthmus_api::authority::anchors;
use isthmus_api::credentials::sha256;
use isthmus_api::{
    ApiError, CreateCredential, Credential, CredentialKind, SignCertificate, endpoints,
};
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use x509_parser::pem::parse_x509_pem;
use x509_parser::x509::X509Version;

const LIFETIME_SECONDS: u64 = 365 * 86_400;
/// Of a certificate with its chain.
const FILE_BYTES_MAX: u64 = 1 << 20;
/// As QEMU and libnbd look for them, with their modes.
pub const FILES: [(&str, u32); 3] = [
    ("client-key.pem", 0o600),
    ("client-cert.pem", 0o644),
    ("ca-cert.pem", 0o644),
];

/// Makes a certificate and registers it, or registers one that exists.
pub fn create(client: &Client, wanted: &CreateCertificate) -> Result<(), Failure> {
    let credential = match (&wanted.directory, &wanted.existing) {
        (Some(directory), _) => issue(client, wanted, directory)?,
        (None, Some(file)) => {
            let (digest, left_seconds) = examine(file)?;
            let seconds = wanted.expires.unwrap_or(u64::MAX).min(left_seconds);
            register(client, wanted, digest, seconds)?
        }
        (None, None) => unreachable!("the grammar requires one of them"),
    };
    output::print(&credential, |it| {
        let until = timestamp::to_the_second(it.expires_ms);
        let what = format!("certificate {} for {}, valid until {until}", it.id, it.name);
        match &wanted.directory {
            Some(directory) => format!("Created {what}, in {}\n", directory.display()),
            None => format!("Registered {what}\n"),
        }
    })
}

/// The files are on the disk before the certificate counts, and are removed again if it does not.
pub fn issue(
    client: &Client,
    wanted: &CreateCertificate,
    directory: &Path,
) -> Result<Credential, Failure> {
    let key = rcgen::KeyPair::generate()
        .map_err(|error| Failure::Plain(format!("error: can't make a key: {error}")))?;
    let request = SignCertificate {
        public_key: key.public_key_pem(),
        lifetime_seconds: wanted.expires.unwrap_or(LIFETIME_SECONDS),
    };
    let signed = client.call_exact(&endpoints::sign_certificate(&wanted.name, &request))?;
    let own = anchors(&signed.certificate).into_iter().next();
    let own = own.ok_or_else(|| Failure::Refused(ApiError::new("the node sent no certificate")))?;
    let is_new = !directory.exists();
    let mut written = Vec::new();
    let texts = [key.serialize_pem(), signed.certificate, signed.authority];
    write(directory, texts, &mut written)
        .and_then(|()| register(client, wanted, own.fingerprint, request.lifetime_seconds))
        .inspect_err(|_| {
            // What can't be removed opens nothing.
            written.iter().for_each(|it| _ = fs::remove_file(it));
            if is_new {
                _ = fs::remove_dir(directory);
            }
        })
}

fn write(directory: &Path, texts: [String; 3], written: &mut Vec<PathBuf>) -> Result<(), Failure> {
    let failure = |path: &Path, error: io::Error| {
        let what = ApiError::new(format!("can't create {}", path.display()));
        let next = "give --directory a new, writable directory; nothing was changed";
        Failure::Refused(what.because(error.to_string()).next(next))
    };
    fs::create_dir_all(directory).map_err(|error| failure(directory, error))?;
    for ((name, mode), text) in FILES.into_iter().zip(texts) {
        let path = directory.join(name);
        let mut options = File::options();
        let created = options.write(true).create_new(true).mode(mode).open(&path);
        let mut file = created.map_err(|error| failure(&path, error))?;
        written.push(path.clone());
        file.write_all(text.as_bytes())
            .and_then(|()| file.sync_all())
            .map_err(|error| failure(&path, error))?;
    }
    Ok(())
}

/// The digest of the first certificate in a file, and how many seconds it may be registered for.
fn examine(file: &Path) -> Result<(String, u64), Failure> {
    let unusable = |why: &str| {
        let what = ApiError::new(format!("can't register {}", file.display()));
        let next = "give the client's own, current certificate in PEM form";
        Failure::Refused(what.because(why).next(next))
    };
    let mut bytes = Vec::new();
    File::open(file)
        .and_then(|it| it.take(FILE_BYTES_MAX).read_to_end(&mut bytes))
        .map_err(|error| unusable(&error.to_string()))?;
    let first = anchors(&String::from_utf8_lossy(&bytes)).into_iter().next();
    let pem = first.and_then(|it| Some(parse_x509_pem(it.pem.as_bytes()).ok()?.1));
    let pem = pem.ok_or_else(|| unusable("it holds no certificate"))?;
    let certificate = (pem.parse_x509()).map_err(|_| unusable("its certificate is damaged"))?;
    if certificate.version() != X509Version::V3 {
        return Err(unusable(
            "it is not X.509 version 3: issue it with an extension, such as extendedKeyUsage=clientAuth",
        ));
    }
    if certificate.is_ca() {
        return Err(unusable(
            "it is an authority's certificate (CA:TRUE): register each client's own certificate instead",
        ));
    }
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let end = u64::try_from(certificate.validity().not_after.timestamp()).unwrap_or(0);
    match end.saturating_sub(now.as_secs()) {
        0 => Err(unusable("it has expired")),
        left => Ok((
            sha256(&pem.contents),
            left.min(CreateCredential::LIFETIME_SECONDS_MAX),
        )),
    }
}

fn register(
    client: &Client,
    wanted: &CreateCertificate,
    sha256: String,
    lifetime_seconds: u64,
) -> Result<Credential, Failure> {
    let request = CreateCredential {
        join: None,
        name: wanted.name.clone(),
        kind: CredentialKind::Certificate,
        sha256,
        role: wanted.role,
        volumes: wanted.volume.clone(),
        networks: wanted.from_network.clone(),
        lifetime_seconds,
        reason: wanted.reason.clone(),
    };
    client.call(&endpoints::create_credential(&request))
}
