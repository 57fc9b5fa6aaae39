//! Tokens of ServiceAccounts, and RBAC from the stored roles and bindings.

use super::store::{Key, Store, uid_of};
use crate::json::{items, text};
use crate::kinds::Kind;
use crate::refusal::Refusal;
use crate::request::{ADMIN, Request};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};

const RBAC: &str = "rbac.authorization.k8s.io";

/// It has a real token's shape, but no signature: the account's uid is the secret.
pub fn token(account: &Value) -> String {
    let metadata = &account["metadata"];
    let user = user_name(text(&metadata["namespace"]), text(&metadata["name"]));
    let claims = json!({"sub": user, "uid": metadata["uid"]});
    format!(
        "e30.{}.unsigned",
        URL_SAFE_NO_PAD.encode(claims.to_string())
    )
}

fn user_name(namespace: &str, account: &str) -> String {
    format!("system:serviceaccount:{namespace}:{account}")
}

pub fn authenticate(store: &Store, request: &Request) -> Result<(), Refusal> {
    let is_known = request.user == ADMIN
        || store
            .all("serviceaccounts")
            .any(|(_, account)| uid_of(account) == request.user_uid);
    is_known
        .then_some(())
        .ok_or_else(|| Refusal::new(401, "Unauthorized"))
}

pub fn authorize(store: &Store, request: &Request) -> Result<(), Refusal> {
    let resource = format!("{}/{}", request.resource, request.subresource);
    let resource = resource.trim_end_matches('/');
    let name = match request.verb.as_str() {
        "list" | "watch" => request
            .parameter("fieldSelector")
            .strip_prefix("metadata.name=")
            .unwrap_or_default(),
        _ => &request.name,
    };
    let namespace = if request.resource == "namespaces" {
        name
    } else {
        &request.namespace
    };
    let Request {
        user, verb, group, ..
    } = request;
    if may(store, user, namespace, [verb, group, resource, name]) {
        return Ok(());
    }
    let what = format!("{}.{group}", request.resource);
    let named = if name.is_empty() {
        String::new()
    } else {
        format!(" {name:?}")
    };
    let place = match namespace {
        "" => "at the cluster scope".to_owned(),
        namespace => format!("in the namespace {namespace:?}"),
    };
    Err(Refusal::new(
        403,
        format!(
            "{}{named} is forbidden: User {user:?} cannot {verb} resource {resource:?} in API group {group:?} {place}",
            what.trim_end_matches('.')
        ),
    ))
}

/// Answers a SelfSubjectAccessReview.
pub fn review(store: &Store, request: &Request) -> Value {
    let asked = |key: &str| text(&request.body["spec"]["resourceAttributes"][key]);
    let resource = format!("{}/{}", asked("resource"), asked("subresource"));
    let wish = [
        asked("verb"),
        asked("group"),
        resource.trim_end_matches('/'),
        asked("name"),
    ];
    let mut review = request.body.clone();
    review["status"] = json!({"allowed": may(store, &request.user, asked("namespace"), wish)});
    review
}

/// Nobody hands out rights that they lack, unless they may `escalate` or `bind`.
pub fn check_escalation(
    store: &Store,
    kind: &Kind,
    key: &Key,
    user: &str,
    object: &Value,
) -> Result<(), Refusal> {
    let (verb, role_key, role) = match kind.built_in_name() {
        "Role" | "ClusterRole" => ("escalate", key.clone(), Some(object)),
        "RoleBinding" | "ClusterRoleBinding" => {
            let role_key = role_of(key, object);
            let role = store.get(&role_key);
            ("bind", role_key, role)
        }
        _ => return Ok(()),
    };
    let holds = |wish: [&str; 4]| may(store, user, &key.namespace, wish);
    let roles = role_key.resource.split('.').next().unwrap_or_default();
    if holds([verb, RBAC, roles, &role_key.name]) {
        return Ok(());
    }
    let role = role.ok_or_else(|| {
        Refusal::new(
            404,
            format!("{} {:?} not found", role_key.resource, role_key.name),
        )
    })?;
    let holds_all = items(&role["rules"]).iter().all(|rule| {
        let each = |field: &str| items(&rule[field]).iter().map(text);
        each("verbs").all(|verb| {
            each("apiGroups").all(|group| {
                each("resources").all(|resource| {
                    let holds = |name: &str| holds([verb, group, resource, name]);
                    holds("")
                        || (each("resourceNames").count() > 0 && each("resourceNames").all(holds))
                })
            })
        })
    });
    holds_all.then_some(()).ok_or_else(|| Refusal::new(403, format!(
        "{} {:?} is forbidden: user {user:?} is attempting to grant RBAC permissions not currently held",
        key.resource, key.name
    )))
}

fn role_of(key: &Key, binding: &Value) -> Key {
    let name = text(&binding["roleRef"]["name"]);
    match text(&binding["roleRef"]["kind"]) {
        "Role" => Key::new(&format!("roles.{RBAC}"), &key.namespace, name),
        _ => Key::new(&format!("clusterroles.{RBAC}"), "", name),
    }
}

fn may(
    store: &Store,
    user: &str,
    namespace: &str,
    [verb, group, resource, name]: [&str; 4],
) -> bool {
    let is_user =
        |key: &Key, subject: &Value| match (text(&subject["kind"]), text(&subject["name"])) {
            ("ServiceAccount", account) => {
                user == user_name(
                    subject["namespace"].as_str().unwrap_or(&key.namespace),
                    account,
                )
            }
            ("Group", "system:authenticated" | "system:serviceaccounts") => true,
            ("Group", group) => (group.strip_prefix("system:serviceaccounts:"))
                .is_some_and(|home| user.starts_with(&user_name(home, ""))),
            (_, named) => named == user,
        };
    let covers = |rule: &Value| {
        let has = |field: &str, word: &str| {
            items(&rule[field])
                .iter()
                .any(|one| one == word || one == "*")
        };
        (has("verbs", verb) && has("apiGroups", group) && has("resources", resource))
            && (items(&rule["resourceNames"]).is_empty() || has("resourceNames", name))
    };
    user == ADMIN
        || (store.all("clusterrolebindings.rbac.authorization.k8s.io"))
            .chain(
                store
                    .all("rolebindings.rbac.authorization.k8s.io")
                    .filter(|(key, _)| key.namespace == namespace),
            )
            .filter(|(key, binding)| {
                items(&binding["subjects"])
                    .iter()
                    .any(|subject| is_user(key, subject))
            })
            .filter_map(|(key, binding)| store.get(&role_of(key, binding)))
            .any(|role| items(&role["rules"]).iter().any(covers))
}
