//! Measures the cases that the store lacks, and stores each one as soon as it has finished.

use std::env;

use replisome_tests::jars::Jars;
use replisome_tests::network;
use replisome_tests::schema_registry::Apicurio;

use crate::brokers::{Brokers, Buffers};
use crate::cases::{CASES, Case, Transform};
use crate::copiers::Copier;
use crate::report::Report;
use crate::setup::Setup;
use crate::steady::{STREAMS, Stream, Streams};
use crate::store::Store;
use crate::{
    Args, backlog, consistent, controllers, failover, identical_offsets, lifecycle, many_groups, many_routes,
    many_topics, moves, subjects, workers,
};

pub struct Run<'a> {
    pub args: &'a Args,
    pub setup: &'a Setup,
    pub store: &'a Store,
    /// The names of the cases to measure.
    pub pending: &'a [&'a str],
}

impl Run<'_> {
    /// A failed `lifecycle` or `controllers` is printed and not stored. Any other failure is a panic.
    pub fn measure(&self, has_far_links: bool) {
        // These cases come first, so that a failure of a fleet shows before the long comparisons.
        self.measure_replisome_alone();
        self.compare_copiers(has_far_links, Buffers::Tuned);
        self.compare_copiers(has_far_links, Buffers::Default);
    }

    fn measure_replisome_alone(&self) {
        let args = self.args;
        if let Some(scale) = &args.scale
            && self.is_pending(controllers::NAME)
        {
            match controllers::measure(scale, args.size) {
                Ok(figures) => self.finish(controllers::NAME, Report { controllers: figures, ..Report::default() }),
                Err(error) => eprintln!("{}: {error}", controllers::NAME),
            }
        }
        if self.is_pending(identical_offsets::NAME) {
            let figures = identical_offsets::measure(args.size);
            self.finish(identical_offsets::NAME, Report { identical_offsets: figures, ..Report::default() });
        }
        if self.is_pending(consistent::NAME) {
            self.finish(consistent::NAME, Report { consistent: consistent::measure(args.size), ..Report::default() });
        }
        if self.is_pending(subjects::NAME) {
            self.finish(subjects::NAME, Report { subjects: subjects::measure(args.size), ..Report::default() });
        }
        if self.is_pending(subjects::DISTANT_NAME) {
            let figures = subjects::measure_distant(args.size);
            self.finish(subjects::DISTANT_NAME, Report { subjects: figures, ..Report::default() });
        }
        if self.is_pending(many_routes::NAME) {
            let figures = many_routes::measure(args.size);
            self.finish(many_routes::NAME, Report { many_routes: figures, ..Report::default() });
        }
        if self.is_pending(many_groups::NAME) {
            let figures = many_groups::measure(args.size);
            self.finish(many_groups::NAME, Report { many_routes: figures, ..Report::default() });
        }
        if self.is_pending(many_topics::NAME) {
            let figures = many_topics::measure(args.size);
            self.finish(many_topics::NAME, Report { many_topics: figures, ..Report::default() });
        }
        if self.is_pending(workers::NAME) {
            self.finish(workers::NAME, Report { workers: workers::measure(args.size), ..Report::default() });
        }
        if self.is_pending(lifecycle::NAME) {
            match lifecycle::measure(args.lifecycle, &args.output.clone().unwrap_or_else(env::temp_dir)) {
                Ok(steps) => self.finish(lifecycle::NAME, Report { lifecycle: steps, ..Report::default() }),
                Err(error) => eprintln!("{}: {error}", lifecycle::NAME),
            }
        }
    }

    /// Measures the cases for brokers with these buffers.
    fn compare_copiers(&self, has_far_links: bool, buffers: Buffers) {
        let args = self.args;
        let mut backlogs = backlogs(self.pending);
        backlogs.retain(|case| case.buffers == buffers);
        let streams =
            Vec::from_iter(STREAMS.iter().filter(|stream| self.is_pending(stream.name) && stream.buffers() == buffers));
        let has_failover = buffers == Buffers::Tuned && self.is_pending(failover::NAME);
        let has_moves = buffers == Buffers::Tuned && self.is_pending(moves::NAME);
        if backlogs.is_empty() && streams.is_empty() && !has_failover && !has_moves {
            return;
        }
        let brokers = Brokers::start(has_far_links, buffers);
        self.measure_backlogs(&backlogs, &brokers);
        if has_failover {
            let runs = failover::measure(&args.copiers(failover::COPIERS), &brokers, args.runs().into());
            self.finish(failover::NAME, Report { failover: runs, ..Report::default() });
        }
        if has_moves {
            let moves = moves::measure(&args.copiers(moves::COPIERS), &brokers, args.runs().into());
            self.finish(moves::NAME, Report { moves, ..Report::default() });
        }
        self.measure_streams(&streams, &brokers);
    }

    fn measure_backlogs(&self, cases: &[&Case], brokers: &Brokers) {
        let args = self.args;
        let mut has_new_brokers = true;
        for same_topic in cases.chunk_by(|a, b| a.workload == b.workload) {
            let filled = same_topic[0].workload.scaled(args.size).fill(&brokers.source);
            for case in same_topic {
                let mut copiers = args.copiers(case.copiers);
                copiers.retain(|copier| copier.supports(case.workload.transform));
                let runs = |copier: Copier| usize::from(args.backlog_runs(case, copier));
                let costs = backlog::measure(case, &filled, brokers, &copiers, runs, &args.mm2, has_new_brokers);
                has_new_brokers = false;
                let mut results = Report::default();
                results.add_backlog(case.name, &filled, &costs);
                self.finish(case.name, results);
            }
            filled.delete(&brokers.source);
        }
    }

    fn measure_streams(&self, cases: &[&Stream], brokers: &Brokers) {
        let args = self.args;
        let mut streams = Streams::new(brokers, args.runs().into(), args.size, args.streams, &args.mm2);
        for stream in cases {
            let mut results = Report::default();
            for copier in args.copiers(stream.copiers).into_iter().filter(|copier| *copier != Copier::Relay) {
                results.steady.push(streams.measure(stream, copier));
            }
            self.finish(stream.name, results);
        }
    }

    fn is_pending(&self, case: &str) -> bool {
        self.pending.contains(&case)
    }

    fn finish(&self, case: &str, results: Report) {
        // A build can replace the measured binary while the benchmark runs.
        assert_eq!(&self.args.setup(), self.setup, "the setup has changed during {case}, so the case is not stored");
        self.store.save(case, &results);
    }
}

/// Long links need a network namespace. This program then starts again in one, where it can download nothing.
pub fn isolate_if_needed(cases: &[&str]) {
    if !has_far_links(cases) {
        return;
    }
    if !network::is_isolated() {
        let _downloaded = [Jars::Kafka, Jars::Connect, Jars::MirrorMaker].map(Jars::directory);
        let translates = backlogs(cases).iter().any(|case| case.workload.transform == Transform::Translate);
        if translates || cases.contains(&subjects::NAME) {
            // Its first start downloads it.
            drop(Apicurio::start());
        }
    }
    network::isolate();
}

pub fn has_far_links(cases: &[&str]) -> bool {
    let streams = STREAMS.iter().filter(|stream| cases.contains(&stream.name));
    let mut links = backlogs(cases).into_iter().map(|case| case.link).chain(streams.map(Stream::link));
    [moves::NAME, workers::NAME, consistent::NAME].iter().any(|name| cases.contains(name))
        || links.any(|link| link.round_trip().is_some())
}

fn backlogs(names: &[&str]) -> Vec<&'static Case> {
    CASES.iter().filter(|case| names.contains(&case.name)).collect()
}
