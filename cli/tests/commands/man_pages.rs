//! `replisome man-pages`.

use std::fs;

use super::command;

#[test]
fn each_command_has_a_man_page_with_its_flags_and_exit_codes() {
    let directory = tempfile::tempdir().expect("a directory");
    let pages = directory.path().join("man/man1");
    assert!(command(&["man-pages"]).arg(&pages).status().expect("runs").success());
    let page = |name: &str| fs::read_to_string(pages.join(name)).expect(name).replace("\\-", "-");
    assert!(page("replisome.1").contains("replisome-route(1)"));
    assert!(page("replisome-route-add.1").contains("--controllers"));
    let run = page("replisome-worker-run.1");
    assert!(run.contains("Exit codes:\n.br\n") && !run.contains("--controllers"), "{run}");

    let refused = command(&["man-pages"]).arg(pages.join("replisome.1")).output().expect("runs");
    assert_eq!(refused.status.code(), Some(1), "{refused:?}");
}
