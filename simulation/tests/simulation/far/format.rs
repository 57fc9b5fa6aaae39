//! An announcement's JSON is a released format: the two ends are upgraded apart. Add fields with defaults, and leave this text as it is.

use isthmus_catalog::{Announcement, Pace, Role, Subjects};
use serde_json::{Value, json};

fn released() -> Value {
    json!({
        "generation": [11],
        "heard_generation": [],
        "bytes_per_second_max": 1000,
        "protections": {"p": {
            "id": 7,
            "plan": {
                "pace": {"Every": {"seconds": 30}},
                "time_zone": "UTC",
                "subjects": {"Named": ["db", "wal"]},
                "keep": 2,
                "keep_remote": 24,
                "rpo_ms_max": 60000,
            },
            "standing": {"role": "Receiver", "direction": [7, u64::MAX]},
            "is_doubted": false,
            "newest": {"number": 5, "at_ms": 500},
            "newest_received": {"number": 4, "at_ms": 400},
            "receiving": {"number": 6, "at_ms": 600},
            "progress": [4096, 100],
            "last_transfer": {"bytes": 1, "took_ms": 2, "covers_ms": 3, "total_bytes": 4},
            "request": {"turn": 8, "force": true},
            "answer": [9, "it is attached"],
            "problem": "a disk is full",
        }},
        "refused": {"12": "the name is taken"},
    })
}

/// Whether `now` has all that `released` has.
fn covers(now: &Value, released: &Value) -> bool {
    match released {
        Value::Object(fields) => fields.iter().all(|(name, it)| covers(&now[name], it)),
        _ => now == released,
    }
}

fn assert_kept<T: serde::Serialize + serde::de::DeserializeOwned>(released: &Value) {
    let read: T = serde_json::from_str(&released.to_string()).unwrap();
    let written = serde_json::to_value(read).unwrap();
    assert!(
        covers(&written, released),
        "{released} is written as {written}"
    );
}

#[test]
fn an_announcement_is_read_and_written_as_it_was_released() {
    assert_kept::<Announcement>(&released());
    assert_kept::<(Pace, Subjects)>(&json!([{"Cron": "0 * * * *"}, {"Selected": "app=db"}]));
    for role in [
        json!("Source"),
        json!({"Relocating": {"last": 1, "turn": 2}}),
        json!({"HandedOver": {"last": 1}}),
        json!({"FailingOver": {"point": 1, "turn": 2}}),
        json!("Superseded"),
    ] {
        assert_kept::<Role>(&role);
    }
}

#[test]
fn the_added_fields_of_a_later_version_are_ignored() {
    let mut later = released();
    later["added"] = json!(1);
    later["protections"]["p"]["added"] = json!(1);
    let read = |json: Value| serde_json::from_str::<Announcement>(&json.to_string()).unwrap();
    assert_eq!(read(later), read(released()));
}
