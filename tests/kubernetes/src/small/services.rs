//! The addresses and node ports of Services.

use super::store::{Key, Store};
use crate::json::{fill, is_unset, items, items_mut, set, text};
use serde_json::{Value, json};

/// `old` is null for a new Service.
pub fn allocate(store: &Store, key: &Key, old: &Value, new: &mut Value) -> Result<(), String> {
    let others: Vec<&Value> = store
        .all("services")
        .filter(|(other, _)| *other != key)
        .map(|(_, other)| &other["spec"])
        .collect();
    let (old, spec) = (&old["spec"], &mut new["spec"]);
    if spec["type"] == "ExternalName" {
        return Ok(());
    }
    let network = format!("10.{}.", store.network);
    let is_free = |address: &str| others.iter().all(|other| other["clusterIP"] != address);
    let free = (2..=u16::MAX)
        .map(|host| format!("{network}{}.{}", host >> 8, host & 255))
        .find(|address| is_free(address));
    fill(spec, &json!({"clusterIP": old["clusterIP"]}));
    fill(
        spec,
        &json!({"clusterIP": free, "ipFamilies": ["IPv4"], "ipFamilyPolicy": "SingleStack"}),
    );
    fill(spec, &json!({"clusterIPs": [spec["clusterIP"]]}));
    let address = text(&spec["clusterIP"]);
    if spec["clusterIPs"][0] != address {
        return Err(format!(
            "spec.clusterIPs: Invalid value: {}: first value must match `clusterIP`",
            spec["clusterIPs"]
        ));
    }
    if address != "None" && !(address.starts_with(&network) && is_free(address)) {
        return Err(format!(
            "spec.clusterIPs: Invalid value: [{address:?}]: failed to allocate IP {address}"
        ));
    }
    let has_node_ports = spec["type"] != "ClusterIP";
    let mut taken: Vec<Value> = others
        .iter()
        .flat_map(|other| items(&other["ports"]))
        .map(|port| port["nodePort"].clone())
        .collect();
    for (at, port) in items_mut(&mut spec["ports"]).iter_mut().enumerate() {
        if !has_node_ports || port["nodePort"] == 0 {
            set(port, "nodePort", &Value::Null);
        }
        if !has_node_ports {
            continue;
        }
        let before = items(&old["ports"])
            .iter()
            .find(|before| before["name"] == port["name"]);
        fill(
            port,
            &json!({"nodePort": before.map(|before| &before["nodePort"])}),
        );
        if is_unset(&port["nodePort"]) {
            port["nodePort"] = json!((30086..32768).find(|free| !taken.contains(&json!(free))));
        } else if taken.contains(&port["nodePort"]) {
            return Err(format!(
                "spec.ports[{at}].nodePort: Invalid value: {}: provided port is already allocated",
                port["nodePort"]
            ));
        }
        taken.push(port["nodePort"].clone());
    }
    Ok(())
}
