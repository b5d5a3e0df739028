//! The command `standin`.

fn main() -> std::process::ExitCode {
    standin_node::command::main::main()
}
