//! Makes the interface's code from the files in `proto`, without protoc.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=proto");
    let names = [
        "csi",
        "addons/fence",
        "addons/identity",
        "addons/reclaimspace",
        "addons/replication",
        "addons/volumegroup",
    ];
    let files = protox::compile(names.map(|name| format!("proto/{name}.proto")), ["proto"])?;
    tonic_prost_build::configure().compile_fds(files)?;
    Ok(())
}
