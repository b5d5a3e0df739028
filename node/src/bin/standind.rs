//! The daemon `standind`.

fn main() -> std::process::ExitCode {
    standin_node::daemon::main::main()
}
