//! Gathers a node's telemetry from its pages.

use isthmus_advice::telemetry::NodeTelemetry;
use isthmus_engine::VolumeId;
use isthmusd_data_path::pages::Span;

/// Replicas in one answer: less than 1 MB.
const PAGE: usize = 1000;

/// Asks for one page after the other. What the node says of itself is from the first: so each replica was seen after `acted_on_revision`.
///
/// # Errors
/// Why a page is missing: a part must not pass for all.
pub async fn gather<F>(span: Span, mut ask: impl FnMut(Span) -> F) -> Result<NodeTelemetry, String>
where
    F: Future<Output = Result<NodeTelemetry, String>>,
{
    let mut page = Span {
        count: span.count.min(PAGE),
        ..span
    };
    let mut all = ask(page).await?;
    let mut got = all.volumes.len();
    while got == page.count
        && all.volumes.len() < span.count
        && let Some(last) = all.volumes.last().map(|replica| replica.volume)
    {
        page.first = VolumeId(last.saturating_add(1));
        let mut next = ask(page).await?;
        if (&next.incarnation, next.starts) != (&all.incarnation, all.starts) {
            return Err("it restarted while responding".to_owned());
        }
        next.volumes.retain(|replica| replica.volume > last);
        got = next.volumes.len();
        all.volumes.append(&mut next.volumes);
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use serde_json::json;
    use std::future::ready;

    fn answer(volumes: u64, starts: u64, span: Span) -> NodeTelemetry {
        let replica = |id| json!({"volume": id, "epoch": [0, 1], "role": "Idle", "may_serve": false, "committed_seq": 0, "clients": 0});
        let volumes: Vec<_> = (span.first.0..volumes)
            .take(span.count)
            .map(replica)
            .collect();
        let said = json!({
            "node": 1, "name": "", "version": "", "incarnation": "", "starts": starts, "uptime_seconds": 0, "observed_at_ms": 0,
            "kvdb": isthmus_api::KvdbView::default(), "acted_on_revision": span.first.0, "volumes": volumes,
        });
        serde_json::from_value(said).unwrap()
    }

    #[tokio::test]
    async fn each_replica_comes_once_from_nodes_with_and_without_pages() {
        for volumes in [0, 999, 1000, 2000, 2001] {
            for has_pages in [true, false] {
                let all = gather(Span::ALL, |page| {
                    assert!(page.count <= PAGE);
                    let heard = if has_pages {
                        page.encode()
                    } else {
                        Bytes::new()
                    };
                    ready(Ok(answer(volumes, 1, Span::decode(&heard))))
                });
                assert!(all.await == Ok(answer(volumes, 1, Span::ALL)), "{volumes}");
            }
        }
    }

    #[tokio::test]
    async fn one_volume_or_none_takes_one_short_answer() {
        for span in [Span::NONE, Span::of(VolumeId(7))] {
            let mut asked = Vec::new();
            let said = gather(span, |page| {
                asked.push(page);
                ready(Ok(answer(5000, 1, page)))
            });
            assert_eq!(said.await.unwrap().volumes.len(), span.count);
            assert_eq!(asked, [span]);
        }
    }

    #[tokio::test]
    async fn pages_of_two_processes_are_no_answer() {
        let all = gather(Span::ALL, |page| {
            ready(Ok(answer(1500, page.first.0, page)))
        });
        assert!(all.await.is_err());
    }
}
