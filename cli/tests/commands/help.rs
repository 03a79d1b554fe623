//! The help and the errors of the command line.

use super::command;

#[test]
fn a_pipe_gets_colours_only_on_request() {
    for args in [["--help"], ["--hlep"]] {
        let has_colours = |variables: &[(&str, &str)]| {
            let output = command(&args).env_clear().envs(variables.iter().copied()).output().unwrap();
            [output.stdout, output.stderr].concat().contains(&b'\x1b')
        };
        assert!(!has_colours(&[]), "{args:?}");
        assert!(has_colours(&[("CLICOLOR_FORCE", "1")]), "{args:?}");
    }
}
