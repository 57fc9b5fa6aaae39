//! Applications fail over between two Kubernetes clusters: checked with the real operator and the real `domain-ctl`.

mod backups;
mod callers;
mod checks;
mod commands;
mod control_planes;
mod definitions;
mod failover;
mod killed;
mod protection;
mod random;
mod regions;
mod restores;
mod rules;
mod sites;
mod undoing;
mod upkeep;
mod volsync;
