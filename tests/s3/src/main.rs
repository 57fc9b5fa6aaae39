//! The test S3 server as a process, so that tests can kill it. Prints its endpoint once it listens.

use std::error::Error;
use std::fs::read_to_string;
use std::path::Path;
use test_s3::{Faults, Server, Tls};

const USAGE: &str = "usage: test-s3 ROOT [--port N] [--tls CERTIFICATE KEY] [--ignore-conditions] [--throttle-every N] \
    [--expired-keys] [--expire-after-writes N] [--read-only] [--skewed-clock]";

fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let root = arguments
        .next()
        .filter(|it| !it.starts_with('-'))
        .ok_or(USAGE)?;
    let (mut port, mut tls, mut faults) = (0, None, Faults::default());
    while let Some(flag) = arguments.next() {
        let mut value = || arguments.next().ok_or(USAGE);
        match flag.as_str() {
            "--port" => port = value()?.parse()?,
            "--tls" => {
                tls = Some(Tls {
                    certificate_pem: read_to_string(value()?)?,
                    key_pem: read_to_string(value()?)?,
                })
            }
            "--ignore-conditions" => faults.ignore_conditions = true,
            "--throttle-every" => faults.throttle_every = value()?.parse()?,
            "--expired-keys" => faults.expire_after_writes = Some(0),
            "--expire-after-writes" => faults.expire_after_writes = Some(value()?.parse()?),
            "--read-only" => faults.read_only = true,
            "--skewed-clock" => faults.skewed_clock = true,
            _ => return Err(USAGE.into()),
        }
    }
    let server = Server::start(Path::new(&root), port, tls, faults)?;
    println!("{}", server.endpoint());
    loop {
        std::thread::park();
    }
}
