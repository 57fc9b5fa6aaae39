//! Calls and their answers.

use super::*;

#[test]
fn calls_are_answered_in_both_directions_and_end_in_time() {
    let (one, two, at_one, _) = Cluster::new().pair();
    let large = Bytes::from(vec![7; crate::CALL_BYTES_MAX]);
    runtime().block_on(async {
        for (from, to) in [(&one.transport, TWO), (&two.transport, ONE)] {
            for request in [Bytes::new(), Bytes::from_static(b"question"), large.clone()] {
                assert!(from.call(to, 1, request.clone(), PATIENCE).await == Ok(request));
            }
            let many = (0..200_u8)
                .map(|number| from.call(to, 1, Bytes::from(vec![number; 100]), PATIENCE));
            let mut calls = Vec::from_iter(many.map(Box::pin));
            for (number, call) in calls.iter_mut().enumerate() {
                assert_eq!(call.await, Ok(Bytes::from(vec![number as u8; 100])));
            }
            let late = from
                .call(to, 2, Bytes::new(), Duration::from_millis(20))
                .await;
            assert_eq!(late, Err(CallError::TimedOut));
            let too_much = from.call(to, 3, Bytes::new(), PATIENCE).await;
            assert_eq!(too_much, Err(CallError::Broken));
        }
        let bytes = crate::CALL_BYTES_MAX + 1;
        let refused = one
            .transport
            .call(TWO, 1, vec![0; bytes].into(), PATIENCE)
            .await;
        assert_eq!(refused, Err(CallError::TooLong { bytes }));
        let unknown = one.transport.call(THREE, 1, Bytes::new(), PATIENCE).await;
        assert_eq!(unknown, Err(CallError::NotConnected));
    });
    assert_eq!(
        one.transport.connected(TWO),
        Some(at_one),
        "none of this cost the session"
    );
}

#[test]
fn abandoned_calls_do_not_keep_others_out() {
    let (one, _two, _, _) = Cluster::new().pair();
    let call = |service, within| one.transport.call(TWO, service, Bytes::new(), within);
    runtime().block_on(async {
        for _ in 0..2 * crate::session::CALLS_MAX {
            assert_eq!(
                call(2, Duration::from_millis(2)).await,
                Err(CallError::TimedOut)
            );
            assert_eq!(call(1, PATIENCE).await, Ok(Bytes::new()));
        }
    });
}
