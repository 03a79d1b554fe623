//! `apply`, and `import mm2`, which writes files for it.

use std::fs;

use crate::Fleet;

const FILE: &str = "[clusters.a]\nbootstrap.servers = '127.0.0.1:1'\n[clusters.b]\nbootstrap.servers = '127.0.0.1:2'\n\
                    [routes.r]\nsource = 'a'\ntarget = 'b'\nengine = 'records'\ninclude = ['x']\n";

fn write(fleet: &Fleet, name: &str, text: &str) -> String {
    let path = fleet.directory.path().join(name);
    fs::write(&path, text).expect("written");
    path.display().to_string()
}

#[test]
fn input_that_names_nothing_removes_nothing_without_a_flag() {
    let fleet = Fleet::start();
    fleet.says(
        &["apply", "-f", &write(&fleet, "all", FILE)],
        0,
        "add route r\n  engine: \"records\"\n",
        "can't be reached",
    );
    for empty in ["-".to_owned(), write(&fleet, "empty", "# nothing\n[clusters]\n[routes]\n")] {
        fleet.says(&["apply", "-f", &empty, "--prune"], 2, "", "--allow-empty");
    }
    let plan = "remove route r\n  its committed offsets are deleted\nremove cluster a\n";
    fleet.says(&["apply", "-f", "-", "--prune", "--allow-empty", "--dry-run"], 0, plan, "nothing was changed");
}

#[test]
fn an_import_refuses_a_transform_unless_it_is_ignored() {
    let fleet = Fleet::start();
    let text = "clusters=a,b\na.bootstrap.servers=127.0.0.1:1\nb.bootstrap.servers=127.0.0.1:2\na->b.enabled=true\na->b.transforms=drop";
    let import = ["import", "mm2", "--no-offsets", &write(&fleet, "mm2.properties", text)];
    fleet.says(&import, 2, "", "--ignore a->b.transforms");
    fleet.says(
        &[&import[..], &["--ignore", "a->b.transforms"]].concat(),
        0,
        "[routes.a-b]",
        "not taken over: a->b.transforms",
    );
}
