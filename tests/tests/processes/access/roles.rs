//! Every operation in the API's description against every role.

use super::*;
use serde_json::Value;

const RANKS: [&str; 4] = ["anyone", "viewer", "operator", "admin"];
/// Whatever the description says, these need an admin.
const FOR_ADMINS: [&str; 21] = [
    "/data$",
    "/drills/results",
    "DELETE /v1/snapshots",
    "/restore",
    "/accept-half-restore",
    "DELETE /v1/deletedvolumes",
    "DELETE /v1/volumes/{name}$",
    "DELETE /v1/nodes/{name}$",
    "/fence",
    "/replace",
    "/recover",
    "/mend",
    "/kvdb/",
    "/finish",
    "/credentials",
    "/authority/",
    "POST /v1/peer",
    "DELETE /v1/peers",
    "/protections/{name}/failover",
    "/protections/{name}/relocate",
    "/protections/{name}/reverse",
];

#[test]
fn every_route_is_refused_to_each_role_that_lacks_it() {
    let cluster = start("");
    let tokens = RANKS.map(|role| match role {
        "anyone" => "authorization:".to_owned(),
        _ => format!(
            "authorization: Bearer {}",
            token(&cluster, &format!("{role} --role {role}"))
        ),
    });
    let ask = |rank: usize, path: &str, more: &[&str]| {
        let arguments = [&["-H", &tokens[rank], "-H", JSON], more].concat();
        curl(&cluster, &url(&cluster, Node::B1, path), &arguments)
    };
    let description: Value = serde_json::from_str(&ask(1, "/v1/openapi.json", &[]).1).unwrap();
    for (path, operations) in description["paths"].as_object().unwrap() {
        for (method, operation) in operations.as_object().unwrap() {
            let method = method.to_uppercase();
            let route = format!("{method} {path}$");
            if operation["x-role"] == "peer" {
                let has_own_token = path.starts_with("/v1/peering/") || path == "/v1/join";
                assert!(has_own_token, "{route}");
                for (rank, role) in RANKS.iter().enumerate() {
                    let (status, said) = ask(rank, path, &["-X", &method, "-d", "{}"]);
                    assert_eq!(status, 401, "{role}, {route}: {said}");
                }
                continue;
            }
            let needed = RANKS.iter().position(|it| operation["x-role"] == *it);
            let needed = needed.unwrap_or_else(|| panic!("{route} has no x-role"));
            assert_eq!(needed == 0, path == "/ca.pem", "{route}");
            assert!(needed > 1 || method == "GET", "{route}");
            assert!(
                needed == 3 || !FOR_ADMINS.iter().any(|it| route.contains(it)),
                "{route}"
            );
            // Nothing has this name and no body is valid, so those who get through change nothing.
            let path = path.replace(['{', '}'], "");
            for (rank, role) in RANKS.iter().enumerate() {
                let (status, said) = ask(rank, &path, &["-X", &method, "-d", r#"{"x":1}"#]);
                let expected: &[u16] = match rank {
                    _ if rank >= needed => &[200, 400, 404, 409],
                    0 => &[401],
                    _ => &[403],
                };
                assert!(
                    expected.contains(&status),
                    "{role}, {route}: {status} {said}"
                );
            }
        }
    }
    assert_eq!(ask(2, "/v1/kvdb/snapshot", &["--head"]).0, 403);
    assert_eq!(ask(2, "/v1/status", &["-X", "PUT"]).0, 403);
    assert_eq!([0, 1].map(|rank| ask(rank, "/v2", &[]).0), [401, 404]);
    for (rank, accepts, status) in [(2, false, 200), (2, true, 403), (3, true, 200)] {
        let body = json!({"dry_run": true, "accept_data_loss": accepts}).to_string();
        let said = ask(rank, "/v1/clusterdomains/site-a/deactivate", &["-d", &body]);
        assert_eq!(said.0, status, "{said:?}");
    }
    in_the_trail(&cluster, "viewer from", "needs the role operator");
    in_the_trail(&cluster, "operator from", "accepting data loss");

    let posing = [
        "-H",
        "isthmus-caller: admin",
        "-H",
        "isthmus-authenticated: admin",
    ];
    let create = ["-d", r#"{"name": "vm1", "bytes": 1048576}"#];
    assert_eq!(
        ask(2, "/v1/volumes", &[&posing[..], &create].concat()).0,
        201
    );
    in_the_trail(&cluster, "operator from", "volume vm1");
    let plain = format!("http://{}/v1/whoami", cluster.addresses(Node::A1).api());
    let said = curl(&cluster, &plain, &posing).1;
    assert!(said.contains(r#""who":"operator (admin)""#), "{said}");
}
