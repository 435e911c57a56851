//! The server as a service of the operating system: its processes, its log, and its service manager.
//!
//! - `plan.rs` configures the processes, and `processes.rs` supervises them.
//! - `messages.rs` writes the log. `introduction.rs` has its first message.
//! - `manager.rs` writes the pid file, and notifies systemd.

mod error;
mod introduction;
mod manager;
mod messages;
mod plan;
mod processes;

use std::process::ExitCode;
use std::rc::Rc;

use quipu_server::offline::partial_restore_warning;
use quipu_server::{Config, Level, Ready, StartError, check_layout, plan_ranges, serve};

pub use error::ServiceError;
use introduction::Introduction;
use manager::Manager;
use messages::Messages;

const STOPPED: &str = "stopped; all changes are on disk";

/// Logs the `warnings` about the settings, and runs the server until it is stopped.
///
/// With several cores, this process only supervises the workers. Each is this program with the same arguments, so it
/// must call this function with the same configuration.
pub fn run(mut config: Config, warnings: &[String]) -> Result<ExitCode, ServiceError> {
    let mut messages = Messages::new(config.service.log_format, config.service.log_file.clone());
    messages.check_writable()?;
    // Workers read the same settings as their parent, which has already logged the warnings.
    if !plan::is_child() {
        messages.write(Level::Warning, &warnings.join("\n"));
    }

    let manager = Rc::new(Manager::new(&config.service));
    if config.service.notifies_systemd {
        config.service.on_start_progress = Some(manager::extend_timeout);
    }

    let mut notes = Vec::new();
    let plan = match (plan::range_count(&config)?, plan::inherited()) {
        (None, _) => None,
        (Some(_), Some(plan)) => Some(plan),
        (Some(count), None) => Some(plan_ranges(&config, count, &mut notes)?),
    };
    if config.level <= Level::Notice {
        messages.write(Level::Notice, &notes.join("\n"));
    }
    if !plan::is_child()
        && let Some(warning) = partial_restore_warning(&config.data)
    {
        messages.write(Level::Warning, &warning);
    }

    // With several processes, the parent returns in the `match` below, so only workers get past it.
    let is_worker = plan.as_ref().is_some_and(|plan| plan.processes.len() > 1);
    let config = match plan {
        None => config,
        Some(mut plan) => {
            let Some(index) = plan::process_index(&plan)? else {
                return processes::run(&config, plan, &messages, &manager);
            };
            if is_worker {
                processes::end_with_parent();
                plan.on_change = Some(processes::report_ranges);
                messages.set_prefix(&format!("process {index}: "));
            }
            plan.index = index;
            plan::process_config(plan, config)
        }
    };
    if is_worker || config.ranges.is_none() {
        check_layout(&config)?;
    }

    let messages = Rc::new(messages);
    let startup_log = Rc::clone(&messages);
    let server_log = Rc::clone(&messages);
    let level = config.level;
    let introduction = Introduction::new(&config);
    let ready_manager = Rc::clone(&manager);
    let on_ready = move |ready: &Ready| {
        for note in &ready.notes {
            startup_log.write(Level::Warning, note);
        }
        if is_worker {
            return processes::report_ready();
        }
        ready_manager.report_ready(&startup_log);
        if level <= Level::Notice {
            startup_log.write(Level::Notice, &introduction.text(ready));
        }
    };

    let result = serve(config, on_ready, move |level, text| {
        server_log.write(level, &text);
    });
    if is_worker && matches!(result, Err(StartError::Secret(_))) {
        processes::report_refusal();
    }
    result?;

    if !is_worker && level <= Level::Notice {
        messages.write(Level::Notice, STOPPED);
    }
    Ok(ExitCode::SUCCESS)
}
