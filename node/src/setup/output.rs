//! Writes bundles into a folder, all or none, and words the next steps.

use super::signer::Signer;
use super::{files, layout, ports};
use anyhow::Context;
use isthmus_config::{Config, NodeRole};
use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

/// Writes `NAME.tar` for each node, `NAME.csr` if it is not signed yet, and `ca.pem` if asked. Returns what to tell the operator.
///
/// # Errors
/// A configuration is wrong, or a file exists or can't be written. No new file is left then.
pub fn write(
    folder: &Path,
    configs: &[Config],
    signer: &Signer,
    with_authority: bool,
) -> anyhow::Result<String> {
    let mut wanted = Vec::new();
    let mut text = String::new();
    for config in configs {
        let mut config = config.clone();
        layout::name_certificates(&mut config, Path::new(""));
        config.check().map_err(anyhow::Error::msg)?;
        layout::check(&config)?;
        let path = folder.join(format!("{}.tar", config.node));
        text += &format!("{}  {}\n", path.display(), summary(&config));
        let (bundle, request) = signer.bundle(config)?;
        if let Some(request) = request {
            let path = path.with_extension("csr");
            text += &format!("{}  its signing request\n", path.display());
            wanted.push((path, request.into_bytes(), 0o644));
        }
        wanted.push((path, bundle.pack()?, 0o600));
    }
    if with_authority {
        let path = folder.join("ca.pem");
        text += &format!(
            "{}  the authority's certificate, for domain-ctl login and other clients\n",
            path.display()
        );
        wanted.push((path, signer.certificates.clone(), 0o644));
    }
    write_all(folder, &wanted)?;
    Ok(text + &steps(configs, signer.has_key()))
}

fn write_all(folder: &Path, wanted: &[(PathBuf, Vec<u8>, u32)]) -> anyhow::Result<()> {
    for (path, ..) in wanted {
        anyhow::ensure!(
            !files::exists(path),
            "{} exists already, so nothing was written: choose another --output",
            path.display()
        );
    }
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(folder)
        .with_context(|| format!("can't create {}", folder.display()))?;
    for (index, (path, bytes, mode)) in wanted.iter().enumerate() {
        if let Err(error) = files::create(path, bytes, *mode, None) {
            for (written, ..) in &wanted[..index] {
                let _ = fs::remove_file(written);
            }
            return Err(error);
        }
    }
    Ok(())
}

pub(super) fn summary(config: &Config) -> String {
    let (member, listen) = (config.this_member(), &config.listen);
    let kind = match config.role_of(member) {
        NodeRole::Data => format!("data node at {}", member.domain),
        NodeRole::Witness => "witness".to_owned(),
        NodeRole::Diskless => format!("diskless node at {}", member.domain),
    };
    let mut text = format!("{kind}: peer {}", listen.peer);
    for (name, address) in [("https", listen.https), ("nbds", listen.nbds)] {
        text.extend(address.map(|address| format!(", {name} {address}")));
    }
    text
}

fn steps(configs: &[Config], is_signed: bool) -> String {
    let name = match configs {
        [only] => &only.node,
        _ => "NAME",
    };
    let mut text = "\nNext:\n".to_owned();
    let mut install = format!("isthmusd config install {name}.tar");
    if !is_signed {
        text += &format!(
            "* Have {name}.csr signed with all its names, for both server and client authentication.\n"
        );
        install += &format!(" --certificate {name}.pem");
    }
    text += "* Open the peer port between all nodes, for both TCP and UDP.\n";
    text += &format!(
        "* Copy {name}.tar to its machine, and run there as root:\n    {install}\n    systemctl enable --now isthmusd\n"
    );
    if configs.iter().any(shares_its_machine) {
        text += "* Where nodes share a machine, install each with its own --root DIR.\n";
    }
    text + "* Check with domain-ctl status. Then delete the bundles: they hold private keys.\n"
}

fn shares_its_machine(config: &Config) -> bool {
    let own = ports::machine(config.listen.peer);
    config
        .members
        .iter()
        .any(|it| it.name != config.node && ports::machine(it.peer_address) == own)
}
