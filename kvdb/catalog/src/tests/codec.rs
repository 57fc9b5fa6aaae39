use super::*;
use crate::codec::{self, CodecError, Kind};
use proptest::prelude::*;

#[test]
fn a_catalog_comes_back_as_it_was() {
    let mut cluster = Cluster::with_volume();
    cluster.serve(1);
    cluster.done(Cluster::deactivate(A, &[2]));
    let bytes = cluster.catalog.encode().unwrap();
    assert_eq!(Catalog::decode(&bytes).unwrap(), cluster.catalog);
}

#[test]
fn one_thing_is_never_read_as_another() {
    let bytes = Catalog::default().encode().unwrap();
    assert_eq!(
        Request::decode(&bytes),
        Err(CodecError::Kind { ours: 2, theirs: 1 })
    );
}

#[test]
fn every_cut_and_every_flipped_bit_is_found() {
    let bytes = Cluster::with_volume().catalog.encode().unwrap();
    for length in 0..bytes.len() {
        assert!(Catalog::decode(&bytes[..length]).is_err());
    }
    for bit in 0..bytes.len() * 8 {
        let mut broken = bytes.clone();
        broken[bit / 8] ^= 1 << (bit % 8);
        assert!(Catalog::decode(&broken).is_err(), "bit {bit}");
    }
}

#[test]
fn a_length_that_claims_more_than_there_is_takes_no_memory() {
    // A vector's length of 2^62, in an envelope whose checksum is right.
    let bytes = codec::seal(Kind::REQUEST, &(1_u64 << 62, 0_u8)).unwrap();
    assert!(codec::unseal::<Vec<u64>>(Kind::REQUEST, &bytes).is_err());
    assert!(codec::unseal::<String>(Kind::REQUEST, &bytes).is_err());
}

#[test]
fn a_request_that_is_too_large_is_refused() {
    let cause = Cause {
        who: "x".repeat(codec::REQUEST_BYTES_MAX),
        why: String::new(),
        at_ms: 0,
    };
    let request = Request {
        id: RequestId {
            client: 1,
            number: 1,
        },
        cause,
        command: Command::Nothing,
    };
    assert!(matches!(request.encode(), Err(CodecError::Length(_))));
}

proptest! {
    #[test]
    fn any_bytes_give_a_value_or_an_error(payload in proptest::collection::vec(any::<u8>(), 0..400)) {
        let mut bytes = codec::seal(Kind::REQUEST, &()).unwrap();
        bytes.extend(&payload);
        let _ = Request::decode(&bytes);
        let _ = Request::decode(&payload);
        let _ = Catalog::decode(&payload);
    }
}

/// The catalog as an earlier schema would have written it: without its last `added` bytes, each of which is an empty map or list.
fn as_of(catalog: &Catalog, schema: u16, added: usize) -> Vec<u8> {
    let mut bytes = catalog.encode().unwrap();
    // Without the audit trail's digests, which five empty lists follow.
    let end = bytes.len() - 5;
    bytes.splice(end - 32 * catalog.audit.len() - 1..end, [0]);
    let payload = &bytes[codec::ENVELOPE_BYTES..bytes.len() - added];
    assert_eq!(
        bytes[bytes.len() - added..],
        vec![0; added],
        "nothing of it is in use"
    );
    let (schema, kind) = (schema.to_le_bytes(), 1_u16.to_le_bytes());
    let mut hasher = crc32fast::Hasher::new();
    for part in [&schema[..], &kind, payload] {
        hasher.update(part);
    }
    let length = u32::try_from(payload.len()).unwrap().to_le_bytes();
    let crc = hasher.finalize().to_le_bytes();
    [&bytes[..4], &schema, &kind, &length, &crc, payload].concat()
}

#[test]
fn catalogs_of_earlier_schemas_are_read() {
    let catalog = Cluster::with_volume().catalog;
    for (schema, added) in [(2, 11), (3, 9), (4, 5), (5, 1), (6, 0)] {
        let older = as_of(&catalog, schema, added);
        assert_eq!(Catalog::decode(&older).unwrap(), catalog, "schema {schema}");
        assert!(Catalog::decode(&older[..older.len() - 1]).is_err());
    }
    assert!(matches!(
        Catalog::decode(&as_of(&catalog, 14, 0)),
        Err(CodecError::Schema {
            ours: 13,
            theirs: 14
        })
    ));
}

#[test]
fn a_command_is_written_in_the_oldest_form_that_holds_it() {
    let deactivate = |name: Option<&str>, accepted_loss| {
        Command::Domain(DomainCommand::Deactivate {
            domain: A,
            answering: BTreeSet::new(),
            accepted_loss,
            name: name.map(str::to_owned),
        })
    };
    let release = |committed| {
        Command::Replica(ReplicaCommand::Release {
            volume: DEMO,
            epoch: Epoch::ZERO,
            primary: replica(1),
            committed,
        })
    };
    let newest = Newest::from([(DEMO, NodeId(2))]);
    // The numbers up to 41 are those of the released version.
    for (command, number, level) in [
        (form(), 0, 1),
        (release(None), 10, 1),
        (deactivate(None, None), 11, 1),
        (deactivate(None, Some(Newest::new())), 11, 1),
        (Command::Nothing, 16, 1),
        (deactivate(Some("named"), None), 37, 1),
        (deactivate(Some("named"), Some(Newest::new())), 37, 1),
        (deactivate(None, Some(newest)), 39, 1),
        (release(Some(crate::Committed::default())), 47, 2),
    ] {
        let bytes = codec::seal(Kind::REQUEST, &command).unwrap();
        assert_eq!(bytes[codec::ENVELOPE_BYTES], number, "{command:?}");
        assert_eq!(command.level(), Level(level));
        assert_eq!(codec::unseal(Kind::REQUEST, &bytes), Ok(command));
    }
}
