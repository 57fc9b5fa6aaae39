//! `isthmus-operator`.

fn main() -> anyhow::Result<()> {
    for definition in isthmus_resources::definitions() {
        print!("---\n{}", serde_saphyr::to_string(&definition)?);
    }
    Ok(())
}
