//! Entry point of `cluster-witness`.

fn main() -> std::process::ExitCode {
    witness_program::main()
}
