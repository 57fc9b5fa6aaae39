//! How a request to evacuate meets the node's job.

use super::evacuating::{MIB, with_room};
use super::*;
use isthmus_catalog::{JobCommand, JobId, MoveStep};

const EVACUATE: &str = "/v1/nodes/a1/evacuate";

async fn with_job() -> Arc<Memory> {
    let memory = with_room([2000 * MIB, 2000 * MIB]).await;
    let (status, said) = get(&memory, "/v1/jobs").await;
    assert_eq!(status, StatusCode::CONFLICT);
    assert!(
        said["next"].to_string().contains("upgrade finish"),
        "{said}"
    );
    memory.catalog.lock().level = Level::THIRD;
    for _ in 0..2 {
        assert_eq!(
            post(&memory, EVACUATE, &id(99), json!({})).await.1["job"],
            "1"
        );
    }
    memory
}

fn commit(memory: &Memory, command: JobCommand) {
    let number = memory.local().revision;
    let answer = apply(
        &mut memory.catalog.lock(),
        500 + number,
        Command::Job(command),
    );
    assert_eq!(answer, Answer::Done);
}

#[tokio::test]
async fn a_poll_does_not_revive_a_cancelled_job() {
    let memory = with_job().await;
    let (job, fence, failure) = (JobId(1), 2, None);
    for command in [
        JobCommand::Cancel { job },
        JobCommand::End {
            job,
            fence,
            failure,
        },
    ] {
        let cause = Cause {
            who: String::new(),
            why: String::new(),
            at_ms: isthmusd_data_path::clock::now_ms(),
        };
        let id = RequestId {
            client: 7,
            number: memory.local().revision,
        };
        memory
            .propose(id, cause, Command::Job(command))
            .await
            .unwrap();
        assert_eq!(
            post(&memory, EVACUATE, &super::id(99), json!({})).await.0,
            StatusCode::CONFLICT
        );
    }
    let again = post(&memory, EVACUATE, &id(99), json!({"after_job": "1"}))
        .await
        .1;
    assert_eq!(again["job"], "2");
}

#[tokio::test]
async fn status_names_a_job_that_is_blocked_or_stands_still() {
    let memory = with_job().await;
    let findings = async || get(&memory, "/v1/status").await.1["verdict"]["findings"].to_string();
    let (job, fence, volume, step) = (JobId(1), 1, VolumeId(1), MoveStep::Begin(NodeId(4)));
    commit(
        &memory,
        JobCommand::Move {
            job,
            fence,
            volume,
            bytes: 0,
            step,
        },
    );
    assert!(!findings().await.contains("job 1"));

    let (stage, worker, is_blocked) = (isthmus_catalog::JobStage::Moving, None, true);
    commit(
        &memory,
        JobCommand::Advance {
            job,
            fence,
            stage,
            worker,
            is_blocked,
        },
    );
    let said = findings().await;
    assert!(
        said.contains("job 1 (evacuate node a1) is blocked: volume vm1 makes no progress"),
        "{said}"
    );

    memory.observations.lock().retain(|node, _| node.0 < 4);
    let said = get(&memory, "/v1/jobs/1").await.1;
    assert_eq!(said["reason"], "volume vm1: its target a2 does not answer");
    assert_eq!(get(&memory, "/v1/jobs/x").await.0, StatusCode::NOT_FOUND);
}
