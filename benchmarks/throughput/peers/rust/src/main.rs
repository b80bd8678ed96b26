//! quamina-rs or RSigma as a contender; benchmarks/throughput/contenders.py describes the protocol.
//! Arguments: the library's name and the workload's folder.

use std::hint::black_box;
use std::{env, fs, io, path::Path};

use rsigma_eval::{event::JsonEvent, Engine, LogSourceExtractor};

/// Returns the numbers of the rules that a JSON event matches.
type Library = Box<dyn Fn(&str) -> Vec<usize>>;

fn quamina(patterns: &str) -> Library {
    let mut matcher = quamina::Quamina::new();
    for (number, pattern) in patterns.lines().enumerate() {
        matcher.add_pattern(number, pattern).unwrap();
    }
    Box::new(move |event| matcher.matches_for_event(event.as_bytes()).unwrap())
}

/// Each line is a rule in JSON, which is also YAML. Its title is its number.
fn rsigma(rules: &str) -> Library {
    let mut engine = Engine::new();
    engine.set_logsource_extractor(Some(LogSourceExtractor::new()));
    engine.add_collection(&rsigma_parser::parse_sigma_yaml(&rules.replace('\n', "\n---\n")).unwrap()).unwrap();
    assert_eq!(engine.rule_count(), rules.lines().count());
    Box::new(move |event| {
        let value: serde_json::Value = serde_json::from_str(event).unwrap();
        let found = engine.evaluate(&JsonEvent::borrow(&value));
        found.iter().map(|result| result.header.rule_title.parse().unwrap()).collect()
    })
}

fn thread_nanoseconds() -> i64 {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    unsafe { libc::clock_gettime(libc::CLOCK_THREAD_CPUTIME_ID, &mut time) };
    time.tv_sec * 1_000_000_000 + time.tv_nsec
}

fn main() {
    let arguments: Vec<String> = env::args().collect();
    let read = |name| fs::read_to_string(Path::new(&arguments[2]).join(name)).unwrap();
    let (rules, events) = (read("rules"), read("events"));
    let events: Vec<&str> = events.lines().collect();
    let load = || if arguments[1] == "RSigma" { rsigma(&rules) } else { quamina(&rules) };
    let library = load();
    for line in io::stdin().lines().map(Result::unwrap) {
        if line == "answers" {
            let matches: Vec<_> = events.iter().map(|event| library(event)).collect();
            println!("{}", serde_json::json!({ "matches": matches }));
        } else if line == "load" {
            let started = thread_nanoseconds();
            let _loaded = black_box(load());
            println!("{}", thread_nanoseconds() - started);
        } else {
            let count: usize = line.rsplit(' ').next().unwrap().parse().unwrap();
            let started = thread_nanoseconds();
            for event in &events[..count] {
                black_box(library(event));
            }
            println!("{}", thread_nanoseconds() - started);
        }
    }
}
