//! The two schema registries of a case that translates ids. They give different ids to the schema of its records.

use replisome_tests::schema_registry::{Apicurio, avro};

use crate::cases::TOPIC;

pub struct Registries {
    pub source: Apicurio,
    pub target: Apicurio,
    pub source_id: i32,
    pub target_id: i32,
}

impl Registries {
    pub fn start() -> Self {
        let source = Apicurio::start();
        let target = Apicurio::start();
        target.register("other-value", &avro("Other"));
        let [source_id, target_id] =
            [&source, &target].map(|registry| registry.register(&format!("{TOPIC}-value"), &avro("Order")));
        assert_ne!(source_id, target_id, "no record would change");
        Self { source, target, source_id, target_id }
    }
}
