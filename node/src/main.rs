//! The program is a library, because Cargo compiles that side by side with the crates that it uses (decision 41).

fn main() -> std::process::ExitCode {
    isthmusd::main()
}
