//! The parameters of snapshot classes and group snapshot classes.

use crate::names;
use crate::parameters::{FOR_PEOPLE, wrong};
use std::collections::HashMap;

/// How a snapshot is taken.
#[derive(Debug, Default)]
pub struct Class {
    /// Freeze mounted file systems meanwhile.
    pub freeze: bool,
    /// Make it a backup in this repository.
    pub repository: Option<String>,
}

impl Class {
    /// Reads the parameters, or says which one is unknown or wrong.
    pub fn read(parameters: &HashMap<String, String>) -> Result<Class, String> {
        let mut class = Class::default();
        for (key, value) in parameters {
            match key.as_str() {
                "freeze" => {
                    class.freeze = value
                        .to_ascii_lowercase()
                        .parse()
                        .map_err(|_| wrong(key, value, "true or false"))?
                }
                "repository" if names::is_volume_name(value) => {
                    class.repository = Some(value.clone())
                }
                "repository" => {
                    return Err(wrong(key, value, "a name from domain-ctl get repositories"));
                }
                _ if key.starts_with(FOR_PEOPLE) => {}
                _ => {
                    return Err(format!(
                        "parameter {key:?} is unknown; valid parameters are freeze, repository"
                    ));
                }
            }
        }
        Ok(class)
    }
}
