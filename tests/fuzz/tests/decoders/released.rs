//! What released versions wrote is read, and their logs come to the same catalogs, byte for byte.

use fuzz::released;
use isthmus_catalog::Level;

const FIRST: &[u8] = include_bytes!("../../released/e5612b3");
const SECOND: &[u8] = include_bytes!("../../released/ec19ccc");
const THIRD: &[u8] = include_bytes!("../../released/caf7c96");

#[test]
fn what_the_first_release_wrote_is_read_and_done_as_it_did() {
    let (samples, requests) = released::check(FIRST, Level::FIRST).expect("as it was then");
    assert!(samples > 100 && requests > 1000, "{samples}, {requests}");
}

#[test]
fn what_the_second_release_wrote_is_read_and_done_as_it_did() {
    let (samples, requests) = released::check(SECOND, Level::SECOND).expect("as it was then");
    assert!(samples > 100 && requests > 1000, "{samples}, {requests}");
}

#[test]
fn what_the_third_release_wrote_is_read_and_done_as_it_did() {
    let (samples, requests) = released::check(THIRD, Level::THIRD).expect("as it was then");
    assert!(samples > 100 && requests > 1000, "{samples}, {requests}");
}
