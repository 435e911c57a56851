//! The options with which a Java virtual machine runs under the native shim.

use std::ffi::{OsStr, OsString};

use super::invocation::Invocation;

/// Turns off the statistics in `/tmp/hsperfdata_USER`. To clean up there, the JVM sends signals to other processes.
const NO_STATISTICS: &str = "-XX:-UsePerfData";

/// Leaves out the optimizing compiler, which does not pay off in a short run.
const QUICK_COMPILER: &str = "-XX:TieredStopAtLevel=1";

/// The collector without threads of its own, and a young generation that stays far below the memory limit.
const SMALL_HEAP: [&str; 2] = ["-XX:+UseSerialGC", "-Xmn32m"];

/// The variables from which the JVM takes more options.
const OPTION_VARIABLES: [&str; 3] = ["JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "_JAVA_OPTIONS"];

/// Inserts the options before the user's own, which therefore override them.
pub(super) fn add_options(java: &mut Invocation) {
    let variables = OPTION_VARIABLES.map(|name| java.environment.get(OsStr::new(name)));
    let own = variables.into_iter().flatten().chain(&java.arguments);
    let own: Vec<_> = own.map(|text| text.to_string_lossy()).collect();

    // Such a command needs nothing, and its saved runs repeat only without further options.
    if own.iter().any(|text| text.contains(NO_STATISTICS)) {
        return;
    }

    // The JVM refuses a second collector, and warns on stdout about sizes that contradict each other. A file of
    // arguments may contain either.
    let tunes_memory = own.iter().any(|text| {
        text.starts_with('@')
            || ["GC", "-Xm", "Heap", "RAM"]
                .iter()
                .any(|it| text.contains(it))
    });

    let mut options = vec![NO_STATISTICS, QUICK_COMPILER];
    if !tunes_memory {
        options.extend(SMALL_HEAP);
    }
    java.arguments
        .splice(..0, options.into_iter().map(OsString::from));
}
