//! A file describes the clusters and routes of a fleet.

use replisome_tests::admin::Admin;
use replisome_tests::fleet::Fleet;
use replisome_tests::kafka_cluster::shared;
use replisome_tests::scratch::Scratch;

#[test]
fn a_fleet_becomes_what_a_file_says_and_its_own_file_describes_it() {
    let (source, target) = shared();
    let admin = Admin::new(source.bootstrap());
    ["apply-a", "apply-b"].iter().for_each(|topic| admin.create_topic(topic, 1, &[]));
    let files = Scratch::new("apply");
    let write = |name: &str, text: &str| files.write(name, text).display().to_string();
    let text = format!(
        "[clusters.west]\nbootstrap.servers = {:?}\n[clusters.east]\nbootstrap.servers = {:?}\n\
         [routes.there]\nsource = 'west'\ntarget = 'east'\ninclude = ['apply-.*']\nrename = 'west.{{topic}}'\ngroups = ['a']\n\
         [routes.there.topics]\napply-b = {{ target = 'b' }}\n\
         [routes.idle]\nsource = 'west'\ntarget = 'east'\npaused = true\n",
        source.bootstrap(),
        target.bootstrap()
    );
    let (file, broken) = (write("fleet.toml", &text), write("broken.toml", &text.replace("apply-.*", "(")));
    let fleet = Fleet::start(1, 1);

    fleet.cli(&["apply", "-f", &broken]).expect(2, &["broken.toml: routes.there: pattern"]);
    assert!(fleet.ok(&["apply", "-f", &file, "--dry-run"]).stdout.contains("add route there\n"));
    assert_eq!(fleet.json(&["cluster", "list"]), serde_json::json!([]), "neither changes anything");

    fleet.ok(&["apply", "-f", &file]);
    fleet.wait_until_copying(2);
    let changes = || fleet.json(&["event", "list", "--kind", "admin"]);
    let (before, table) = (changes(), fleet.table());
    let again = fleet.ok(&["apply", "-f", &file, "--prune"]);
    assert!(again.stdout.is_empty() && again.stderr.contains("already as the file says"), "{again}");
    assert_eq!(changes(), before);
    table.assert_unmoved(&fleet.table());

    fleet.ok(&["topic", "remove", "-r", "there", "apply-a"]);
    let exported = fleet.ok(&["route", "export"]).stdout;
    let own = write("own.toml", &exported);
    assert_eq!(fleet.json(&["apply", "-f", &own, "--prune"])["changes"], serde_json::json!([]));
    let other = Fleet::start(1, 0);
    other.ok(&["apply", "-f", &own]);
    assert_eq!(other.ok(&["route", "export"]).stdout, exported);
    assert_eq!(other.json(&["apply", "-f", &own, "--prune"])["changes"], serde_json::json!([]));

    let clusters = write("clusters.toml", &exported[..exported.find("[routes").expect("routes come last")]);
    let pruned = fleet.json(&["apply", "-f", &clusters, "--prune"]);
    assert_eq!(pruned["changes"], serde_json::json!(["remove route idle", "remove route there"]));
    assert_eq!(pruned["details"][1], serde_json::json!(["its committed offsets are deleted"]));

    let nothing = other.ok(&["apply", "-f", &write("empty.toml", ""), "--prune", "--allow-empty"]);
    assert!(
        nothing.stdout.ends_with("remove cluster east\nremove cluster west\n"),
        "routes and clusters go in one run: {nothing}"
    );
}
