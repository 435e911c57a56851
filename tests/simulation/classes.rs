//! The fault classes, and the run of one seed. A *class* is a scenario: a configuration of faults and clients.

use quipu_store::{FORMAT, OLDEST};

use crate::disk::Directory;
use crate::expiry::SKEW;
use crate::sabotage::Sabotage;
use crate::world::World;

/// The faults that can happen in a run.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(crate) struct Class {
    pub(crate) name: &'static str,
    pub(crate) sites: usize,
    /// Messages are lost, repeated and reordered.
    pub(crate) loses_messages: bool,
    /// Processes are killed.
    pub(crate) kills: bool,
    /// A crash is a power cut, which can lose unsynced data. Afterwards some syncs fail.
    pub(crate) cuts_power: bool,
    /// The approximate number of frames after which a snapshot is saved and the WAL is trimmed.
    pub(crate) snapshot_after: usize,
    pub(crate) clients: Clients,
    pub(crate) event: Event,
    /// The sites exchange frames through a shared log.
    pub(crate) shared_log: bool,
}

impl Class {
    /// Returns true if a site can lose frames that it has confirmed, and that the others have dropped from their WALs.
    pub(crate) const fn loses_directories(self) -> bool {
        matches!(self.event, Event::Backup | Event::Corruption)
    }
}

/// The commands that clients use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Clients {
    /// Random commands of all types.
    Counters,
    /// Mostly `APPEND`, `SETRANGE` and `BITFIELD` on long strings. A third of the runs upgrade from patches to edits.
    Strings,
    /// Commands that a home decides.
    Homes,
    /// Sales from stocks.
    Stocks,
    /// Reads and writes of keys in strong mode.
    Strong,
    /// Connections with several open requests.
    Pipelines,
    /// Like `Pipelines`, with local commands mixed in. Commands that cannot run yet wait in the input buffer.
    MixedPipelines,
}

/// The special event of a class.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    None,
    /// Connections are cut in one or both directions.
    Cut,
    /// Bits of a stopped site's WAL flip.
    Corruption,
    /// A directory is replaced with an earlier copy.
    Backup,
    /// A copy of a directory runs as another site, at first alone.
    Twin,
    /// A site is away for long, and the others forget it.
    Forget,
    /// Two halves of the cluster are cut apart, and forget each other.
    Split,
    /// A site joins.
    Join,
    /// A clock jumps, and connections are cut.
    Clock,
    /// The clock of one host is far off.
    WrongClock,
    /// A site is upgraded or downgraded.
    Upgrade,
    /// Expiries pass while connections are cut and clocks differ.
    Expiry,
    /// A site is stopped by its operator.
    Stop,
    /// The engine of the shared log loses its latest messages.
    EngineRollback,
    /// A site changes between links and the shared log.
    Switch,
    /// Sites have no disks: a killed site restarts with an empty directory.
    Diskless,
}

const NO_FAULTS: Class = Class {
    name: "",
    sites: 3,
    loses_messages: false,
    kills: false,
    cuts_power: false,
    snapshot_after: 40,
    clients: Clients::Counters,
    event: Event::None,
    shared_log: false,
};

const STOCKS: Class = Class {
    kills: true,
    clients: Clients::Stocks,
    ..NO_FAULTS
};

const STRONG: Class = Class {
    loses_messages: true,
    clients: Clients::Strong,
    ..NO_FAULTS
};

const SHARED_LOG: Class = Class {
    shared_log: true,
    ..NO_FAULTS
};

pub(crate) const CLASSES: [Class; 41] = [
    Class {
        name: "partitions",
        event: Event::Cut,
        ..NO_FAULTS
    },
    Class {
        name: "lost, repeated and reordered messages",
        loses_messages: true,
        ..NO_FAULTS
    },
    Class {
        name: "killed processes and partitions",
        kills: true,
        event: Event::Cut,
        ..NO_FAULTS
    },
    Class {
        name: "power cuts: lost tail, torn record",
        cuts_power: true,
        kills: true,
        event: Event::Cut,
        ..NO_FAULTS
    },
    Class {
        name: "corrupt records",
        kills: true,
        event: Event::Corruption,
        ..NO_FAULTS
    },
    Class {
        name: "restored old directories",
        kills: true,
        event: Event::Backup,
        ..NO_FAULTS
    },
    Class {
        name: "copied directories that run twice",
        kills: true,
        event: Event::Twin,
        ..NO_FAULTS
    },
    Class {
        name: "long absence of a forgotten site",
        snapshot_after: 10,
        event: Event::Forget,
        ..NO_FAULTS
    },
    Class {
        name: "halves that forget each other",
        sites: 4,
        kills: true,
        snapshot_after: 5,
        event: Event::Split,
        ..NO_FAULTS
    },
    Class {
        name: "sites that join while others write",
        kills: true,
        event: Event::Join,
        ..NO_FAULTS
    },
    Class {
        name: "clocks that jump, and partitions",
        kills: true,
        event: Event::Clock,
        ..NO_FAULTS
    },
    Class {
        name: "a wrong clock at one of three sites",
        event: Event::WrongClock,
        ..NO_FAULTS
    },
    Class {
        name: "a wrong clock at one of two sites",
        sites: 2,
        event: Event::WrongClock,
        ..NO_FAULTS
    },
    Class {
        name: "a wrong clock and a shared log",
        event: Event::WrongClock,
        ..SHARED_LOG
    },
    Class {
        name: "releases that change one site at a time",
        event: Event::Upgrade,
        ..NO_FAULTS
    },
    Class {
        name: "keys that expire while sites are apart",
        kills: true,
        event: Event::Expiry,
        ..NO_FAULTS
    },
    Class {
        name: "patches and killed processes",
        clients: Clients::Strings,
        kills: true,
        event: Event::Cut,
        ..NO_FAULTS
    },
    Class {
        name: "patches and long absence",
        clients: Clients::Strings,
        snapshot_after: 10,
        event: Event::Forget,
        ..NO_FAULTS
    },
    Class {
        name: "patches and sites that join",
        clients: Clients::Strings,
        kills: true,
        event: Event::Join,
        ..NO_FAULTS
    },
    Class {
        name: "elements and locks that a home hands out",
        clients: Clients::Homes,
        loses_messages: true,
        kills: true,
        event: Event::Cut,
        ..NO_FAULTS
    },
    Class {
        name: "homes that move while clocks differ",
        clients: Clients::Homes,
        event: Event::Stop,
        ..NO_FAULTS
    },
    Class {
        name: "clean stops and lost messages",
        clients: Clients::Homes,
        loses_messages: true,
        event: Event::Stop,
        ..NO_FAULTS
    },
    Class {
        name: "homes and restored old directories",
        clients: Clients::Homes,
        kills: true,
        event: Event::Backup,
        ..NO_FAULTS
    },
    Class {
        name: "strong mode, killed processes and partitions",
        kills: true,
        event: Event::Cut,
        ..STRONG
    },
    Class {
        name: "strong mode and clean stops",
        event: Event::Stop,
        ..STRONG
    },
    Class {
        name: "pipelines and killed processes",
        clients: Clients::Pipelines,
        kills: true,
        ..NO_FAULTS
    },
    Class {
        name: "pipelines and clean stops",
        clients: Clients::Pipelines,
        event: Event::Stop,
        ..NO_FAULTS
    },
    Class {
        name: "pipelines with local commands",
        clients: Clients::MixedPipelines,
        kills: true,
        ..NO_FAULTS
    },
    Class {
        name: "stocks, partitions and killed processes",
        loses_messages: true,
        event: Event::Cut,
        ..STOCKS
    },
    Class {
        name: "stocks and power cuts",
        cuts_power: true,
        event: Event::Cut,
        ..STOCKS
    },
    Class {
        name: "stocks and restored old directories",
        event: Event::Backup,
        ..STOCKS
    },
    Class {
        name: "stocks and copied directories that run twice",
        event: Event::Twin,
        ..STOCKS
    },
    Class {
        name: "stocks and long absence of a forgotten site",
        kills: false,
        snapshot_after: 10,
        event: Event::Forget,
        ..STOCKS
    },
    Class {
        name: "everything but corruption",
        loses_messages: true,
        kills: true,
        cuts_power: true,
        snapshot_after: 20,
        clients: Clients::Counters,
        sites: 3,
        event: Event::Cut,
        shared_log: false,
    },
    Class {
        name: "a shared log, lost answers and killed processes",
        loses_messages: true,
        kills: true,
        event: Event::Cut,
        ..SHARED_LOG
    },
    Class {
        name: "a shared log and sites that join",
        kills: true,
        event: Event::Join,
        ..SHARED_LOG
    },
    Class {
        name: "a shared log and expiry",
        kills: true,
        event: Event::Expiry,
        ..SHARED_LOG
    },
    Class {
        name: "a shared log that loses its end",
        kills: true,
        event: Event::EngineRollback,
        ..SHARED_LOG
    },
    Class {
        name: "a shared log and sites without disks",
        kills: true,
        event: Event::Diskless,
        ..SHARED_LOG
    },
    Class {
        name: "a shared log and patches",
        clients: Clients::Strings,
        kills: true,
        event: Event::Cut,
        ..SHARED_LOG
    },
    Class {
        name: "sites that change from links to a shared log and back",
        kills: true,
        event: Event::Switch,
        ..NO_FAULTS
    },
];

/// Runs one seed. The error has the violation, followed by the events if the run is traced.
pub(crate) fn run(class: Class, seed: u64, sabotage: Option<Sabotage>) -> Result<(), String> {
    let mut world = World::new(class, seed, sabotage);
    let result = if class.event == Event::WrongClock {
        world.play_clocks()
    } else {
        play(&mut world)
    };
    result.map_err(|violation| {
        format!(
            "{}, seed {seed}: {violation}\n{}",
            class.name,
            world.events.unwrap_or_default().join("\n")
        )
    })
}

/// Runs random steps, ends the faults, and checks the result.
fn play(world: &mut World) -> Result<(), String> {
    if world.class.event == Event::Split {
        world.split_or_heal();
    }

    for step in 0..world.rng.usize(50..250) {
        world.now += world.rng.u64(..60);
        if world.class.event == Event::Expiry {
            world.now += world.rng.u64(..1000);
            if step % 8 == 0 {
                world.record_expired();
            }
        }
        // One site after the other is upgraded, one in each step.
        if let Some(site) = world
            .upgrade_at_step
            .and_then(|first| step.checked_sub(first))
        {
            world.upgrade_from_patches(site);
        }

        let running = world.running();
        let Some(site) = world.rng.choice(running) else {
            (0..world.machines.len()).for_each(|site| world.start(site));
            continue;
        };
        match world.rng.u8(..100) {
            0..33 if world.machines[site].is_read_only => {}
            0..33 => world.use_site(site),
            33..62 => (0..3).for_each(|_| _ = world.deliver()),
            62..82 => world.run_round(site),
            82..86 => world.sync(site),
            86..89 => {
                // Sites that are not linked soon try again.
                world.now += 500;
                world.run_round(site);
            }
            89..93 if world.class.kills => world.crash(site),
            93..97 => world.start_first_stopped(),
            97.. => world.inject(site),
            _ => {}
        }
    }

    if world.class.event == Event::Upgrade {
        // Sites of both releases understand each other.
        world.converge()?;
        world.upgrade_all()?;
    }
    world.converge()?;
    if world.class.event == Event::Expiry {
        world.align_clocks()?;
    }

    match world.class.clients {
        Clients::Homes => world.check_homes()?,
        Clients::Stocks => world.check_stocks()?,
        Clients::Strong => world.check_logs()?,
        Clients::Pipelines | Clients::MixedPipelines => world.check_pipelines()?,
        _ => {}
    }
    world.check()?;
    world.check_readers()?;

    if world.class.event == Event::Switch {
        for site in 0..world.machines.len() {
            world.machines[site].is_on_shared_log = true;
            world.crash(site);
            world.start(site);
        }
        world.converge()?;
    }
    if world
        .machines
        .iter()
        .all(|machine| machine.is_on_shared_log)
    {
        world.check_join_from_shared_log()
    } else {
        Ok(())
    }
}

impl World {
    /// Runs the class's kind of client commands at a site.
    fn use_site(&mut self, site: usize) {
        match self.class.clients {
            Clients::Homes => self.use_home(site),
            Clients::Stocks => self.use_stock(site),
            Clients::Strong => self.use_strong(site),
            Clients::Pipelines | Clients::MixedPipelines => self.use_pipelines(site),
            _ => self.run_random_commands(site),
        }
    }

    /// Kills a site after a last commit. Depending on the class, its machine also loses power or its whole directory.
    fn crash(&mut self, site: usize) {
        self.commit(site);
        self.stop(site);
        if self.class.cuts_power {
            self.machines[site].directory.cut_power(&mut self.rng);
            self.machines[site]
                .directory
                .set_failing(self.rng.usize(2..8));
        }
        if self.class.event == Event::Diskless {
            self.machines[site].directory = Directory::default();
        }
        self.trace(|| format!("s{site} crashes"));
    }

    /// Starts the first site that is down.
    fn start_first_stopped(&mut self) {
        if let Some(site) =
            (0..self.machines.len()).find(|site| self.machines[*site].site.is_none())
        {
            self.start(site);
        }
    }

    /// Injects the special event of the class. Events that cut connections may heal all cuts instead.
    fn inject(&mut self, site: usize) {
        match self.class.event {
            Event::Cut | Event::Expiry if self.rng.bool() => self.cuts.clear(),
            Event::Cut | Event::Expiry => self.cut(site),
            Event::Corruption => {
                // The data must exist at another site.
                if self.loaded_sites().len() == self.class.sites {
                    self.crash(site);
                    let mut directory = std::mem::take(&mut self.machines[site].directory);
                    directory.corrupt(&mut self.rng);
                    // Corruption of the last record looks like an incomplete write.
                    self.lose_directory(site, directory);
                }
            }
            Event::Backup if self.class.clients == Clients::Homes => self.restore_home(site),
            Event::Backup => self.restore(site),
            Event::Twin if self.machines.len() < 5 => self.copy_directory(site),
            Event::Forget => self.advance_absence(),
            Event::Split => self.split_or_heal(),
            Event::Join if self.class.shared_log && self.rng.bool() => {
                // The engine has its messages on disk, and sites may remove some.
                self.now += 300_000;
                self.trace(|| "some minutes pass".to_owned());
            }
            Event::Join if self.machines.len() < 5 + usize::from(self.class.shared_log) => {
                let site = self.add_machine(Directory::default());
                self.start(site);
            }
            Event::Clock => {
                self.machines[site].clock_offset = self.rng.i64(-8..8) * 3_000;
                if self.rng.bool() {
                    self.cuts.clear();
                } else {
                    self.cut(site);
                }
            }
            Event::Upgrade => self.toggle_release(site),
            Event::Stop => self.stop_cleanly(site),
            Event::EngineRollback => self.roll_back_engine(),
            Event::Switch => {
                self.crash(site);
                self.machines[site].is_on_shared_log ^= true;
                self.start(site);
            }
            Event::None | Event::Twin | Event::Join | Event::Diskless | Event::WrongClock => {}
        }
    }

    /// Restarts a site with the other release: upgrades it, or downgrades it unless all sites are already upgraded.
    fn toggle_release(&mut self, site: usize) {
        let is_new = self.machines[site].format == FORMAT;
        // No site can return once all run the newer release.
        if is_new && self.machines.iter().all(|machine| machine.format == FORMAT) {
            return;
        }
        self.crash(site);
        self.machines[site].format = if is_new { OLDEST } else { FORMAT };
        self.start(site);
    }

    /// Upgrades a site from the release that writes patches to the current one, if the site exists. Sites that are
    /// added later start with the current release.
    fn upgrade_from_patches(&mut self, site: usize) {
        self.writes_patches = false;
        let Some(machine) = self.machines.get_mut(site) else {
            return;
        };
        if machine.format == FORMAT {
            return;
        }

        machine.format = FORMAT;
        if machine.site.is_some() {
            self.crash(site);
            self.start(site);
        }
    }

    /// Upgrades all sites, and checks that they then write the newer format.
    fn upgrade_all(&mut self) -> Result<(), String> {
        for site in 0..self.machines.len() {
            if self.machines[site].format != FORMAT {
                self.toggle_release(site);
            }
        }
        // Sites need some time to link.
        for _ in 0..2 {
            self.now += 2000;
            self.converge()?;
        }
        for _ in 0..20 {
            self.advance_time(200);
        }

        match self
            .running()
            .into_iter()
            .find(|site| self.site(*site).format() != FORMAT)
        {
            Some(site) => Err(format!("s{site} keeps the older format")),
            None => Ok(()),
        }
    }

    /// Corrects all clocks, lets the largest skew pass, converges, and records the values that have expired.
    fn align_clocks(&mut self) -> Result<(), String> {
        self.machines
            .iter_mut()
            .for_each(|machine| machine.clock_offset = 0);
        self.now += SKEW;
        self.converge()?;
        self.record_expired();
        Ok(())
    }

    /// Cuts a site off, in one or both directions.
    fn cut(&mut self, site: usize) {
        let kind = self.rng.u8(..3);
        for other in (0..self.machines.len()).filter(|other| *other != site) {
            if kind != 0 {
                self.cuts.insert((site, other));
            }
            if kind != 1 {
                self.cuts.insert((other, site));
            }
        }
        if self.rng.bool() {
            // Both ends notice it at once.
            (0..self.machines.len()).for_each(|other| self.unlink(site, other));
        }
        self.trace(|| format!("s{site} is cut off ({kind})"));
    }

    /// Takes a backup of a site's directory. If there already is one, restarts the site from it instead.
    pub(crate) fn restore(&mut self, site: usize) {
        self.commit(site);
        let Some(backup) = self.machines[site].backup.take() else {
            self.machines[site].backup = Some(self.machines[site].directory.copy());
            return;
        };

        self.trace(|| format!("s{site} is restored from a backup"));
        self.stop(site);
        self.lose_directory(site, backup);
        self.start(site);
    }

    /// Starts a *twin*: a copy of a site's directory that first takes writes under the original's name, and then
    /// restarts as a site of its own, cut off from the others.
    fn copy_directory(&mut self, site: usize) {
        self.commit(site);
        if self.site(site).is_loading() {
            return;
        }

        let directory = self.machines[site].directory.copy();
        let twin = self.add_machine(directory);
        // The copy first runs under the name of the original.
        let name = self.machines[site].name.clone();
        self.machines[twin].name = name;
        self.start(twin);
        let incarnation = self.site(twin).id();
        self.twins.insert(incarnation);
        (0..3).for_each(|_| self.use_site(twin));

        self.crash(twin);
        self.machines[twin].name = format!("s{twin}");
        self.start(twin);
        self.cut(twin);
        self.trace(|| format!("s{twin} is a copy of s{site}"));
    }

    /// Takes the next step in the absence of site 0: cuts it off, lets site 1 forget it, or lets it return.
    fn advance_absence(&mut self) {
        if self.cuts.is_empty() {
            return self.cut(0);
        }

        // A site can only be forgotten once its links have ended.
        (1..self.machines.len()).for_each(|other| self.unlink(0, other));
        if !self.site(1).is_loading() && self.site(1).forget("s0") == Ok(true) {
            self.commit(1);
            self.trace(|| "s0 is forgotten".to_owned());
        } else if self.rng.u8(..4) == 0 {
            self.cuts.clear();
            self.trace(|| "s0 returns".to_owned());
        }
    }
}
