//! Far copies (decision 74): [`wire`] (what peers send each other), [`plan`] (an operator's settings), [`transfer`] (what a point consists
//! of, and where it goes), `matching` (which copy is a volume's), [`roles`] (their changes), [`view`] and `problems` (what people see).

mod matching;
pub mod plan;
mod problems;
pub mod roles;
pub mod transfer;
pub mod unproven;
pub mod view;
pub mod wire;
