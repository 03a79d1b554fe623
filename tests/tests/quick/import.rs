//! `import mm2` with positions as MirrorMaker 2 stores them. The long tests use the real one.

use replisome_tests::admin::Admin;
use replisome_tests::fleet::{Fleet, TIMEOUT, run_cli};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::load::fill;
use replisome_tests::produce::{NewRecord, Producer};
use replisome_tests::scratch::Scratch;
use replisome_tests::wait;

#[test]
fn with_an_empty_alias_topics_keep_their_names_and_continue_at_their_positions() {
    let (source, target) = shared();
    let (here, there) = (Admin::new(source.bootstrap()), Admin::new(target.bootstrap()));
    let (topic, positions) = ("import-plain", "mm2-offsets.old.internal");
    here.create_topic(topic, 1, &[]);
    fill(source.bootstrap(), topic, 1, 100, 0);
    there.create_topic(topic, 1, &[]);
    let files = Scratch::new("import");
    let text = format!(
        "clusters=old,new\nold.bootstrap.servers={}\nnew.bootstrap.servers={}\nold->new.enabled=true\ntopics={topic}\n\
         replication.policy.separator=\nsource.cluster.alias=\n",
        source.bootstrap(),
        target.bootstrap()
    );
    let file = files.write("mm2.properties", &text);
    let import = || run_cli(&["import", "mm2", file.to_str().expect("a path")], &[]);
    import().expect(0, &["has stored no positions for the alias \"\" in topic mm2-offsets.old.internal"]);

    there.create_topic(positions, 1, &[]);
    let key = format!(r#"["MirrorSourceConnector",{{"cluster":"","partition":0,"topic":"{topic}"}}]"#);
    Producer::new(target.bootstrap()).send_all(positions, &[NewRecord::new(0, key, r#"{"offset":59}"#)]);
    let imported = import();
    imported.expect(0, &["old to new: 1 partition continues where MirrorMaker 2 has stopped"]);
    let fleet = Fleet::start(1, 1);
    fleet.ok(&["apply", "-f", files.write("fleet.toml", &imported.stdout).to_str().expect("a path")]);
    wait::until_true("records arrive", TIMEOUT, || there.offsets(topic, 0, false).1 > 0);
    fleet.wait_until_caught_up(source.bootstrap(), &[topic]);
    assert_eq!(there.offsets(topic, 0, false).1, 40);
}

#[test]
fn flows_in_both_directions_copy_no_copies() {
    let (west, east) = shared();
    let sides = [("X", Admin::new(west.bootstrap())), ("Y", Admin::new(east.bootstrap()))];
    let files = Scratch::new("import");
    let text = format!(
        "clusters=X,Y\nX.bootstrap.servers={}\nY.bootstrap.servers={}\nX->Y.enabled=true\nY->X.enabled=true\ntopics=.*import-both-.*\n",
        west.bootstrap(),
        east.bootstrap()
    );
    let imported = run_cli(&["import", "mm2", files.write("mm2.properties", &text).to_str().expect("a path")], &[]);
    imported.expect(0, &[]);
    let names =
        |admin: &Admin| admin.topics().into_keys().filter(|name| name.contains("import-both-")).collect::<Vec<_>>();
    // MirrorMaker 2 has left its copies, and the second round of topics shows that each route has seen those of the first.
    sides[0].1.create_topic("Y.import-both-1", 1, &[]);
    let fleet = Fleet::start(1, 0);
    fleet.ok(&["apply", "-f", files.write("fleet.toml", &imported.stdout).to_str().expect("a path")]);
    for topic in ["import-both-1", "import-both-2"] {
        sides.iter().for_each(|(_, admin)| admin.create_topic(topic, 1, &[]));
        for ((_, admin), (other, _)) in sides.iter().zip(sides.iter().rev()) {
            wait::until_true("the copy exists", TIMEOUT, || names(admin).contains(&format!("{other}.{topic}")));
        }
    }
    assert_eq!(names(&sides[0].1), ["Y.import-both-1", "Y.import-both-2", "import-both-1", "import-both-2"]);
    assert_eq!(names(&sides[1].1), ["X.import-both-1", "X.import-both-2", "import-both-1", "import-both-2"]);
}
