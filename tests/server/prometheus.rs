//! The dashboard and the alerts in `deploy/`, with a real Prometheus that scrapes real servers.

use std::fs;
use std::io::{Read, Write};
use std::path::Path;
use std::process::Command;

use quipu_testkit::{
    Process, Run, Site, TempDir, free_port, root, temp_dir, tool, try_connect, wait_for,
};
use serde_json::Value;

/// A running Prometheus that scrapes some sites every second.
struct Prometheus {
    _process: Process,
    port: u16,
    _dir: TempDir,
}

impl Prometheus {
    fn start(program: &Path, sites: &[&Site]) -> Self {
        let port = free_port();
        let dir = temp_dir();

        let targets: Vec<String> = sites
            .iter()
            .map(|site| format!("\"127.0.0.1:{}\"", site.port))
            .collect();
        let rules = root()
            .join("deploy/prometheus-alerts.yml")
            .canonicalize()
            .unwrap();
        let settings = format!(
            "global: {{ scrape_interval: 1s }}\nrule_files: [\"{}\"]\nscrape_configs:\n  - job_name: quipu\n    static_configs: \
             [{{ targets: [{}] }}]\n",
            rules.display(),
            targets.join(", ")
        );
        fs::write(dir.path().join("prometheus.yml"), settings).unwrap();

        let mut command = Command::new(program);
        command.args(["--config.file=prometheus.yml", "--storage.tsdb.path=data"]);
        command
            .arg(format!("--web.listen-address=127.0.0.1:{port}"))
            .current_dir(&dir);

        Self {
            _process: Process::spawn("prometheus", &mut command),
            port,
            _dir: dir,
        }
    }

    /// Returns the value of each series that a query selects, or `None` if Prometheus does not answer yet.
    fn query(&self, query: &str) -> Option<Vec<f64>> {
        let query = query
            .bytes()
            .fold(String::new(), |query, byte| format!("{query}%{byte:02x}"));

        let mut socket = try_connect(self.port).ok()?;
        write!(socket, "GET /api/v1/query?query={query} HTTP/1.0\r\n\r\n").ok()?;
        let mut answer = String::new();
        socket.read_to_string(&mut answer).ok()?;
        let answer: Value = serde_json::from_str(answer.split_once("\r\n\r\n")?.1).ok()?;
        assert!(answer["error"].is_null(), "{answer}");

        let series = answer["data"]["result"].as_array()?;
        Some(
            series
                .iter()
                .filter_map(|series| series["value"][1].as_str()?.parse().ok())
                .collect(),
        )
    }
}

#[test]
#[ignore = "needs prometheus"]
fn every_panel_of_the_dashboard_shows_something() {
    let program = tool("prometheus");
    let paris = Site::start("paris", "--maxmemory 1gb");
    let tokyo = Site::join("tokyo", &paris);
    let _oslo = Site::join("oslo", &paris);
    let prometheus = Prometheus::start(&program, &[&paris, &tokyo]);

    let dashboard = fs::read_to_string(root().join("deploy/grafana.json")).unwrap();
    let dashboard: Value = serde_json::from_str(&dashboard).unwrap();
    let panels = dashboard["panels"].as_array().unwrap();
    let queries = panels
        .iter()
        .flat_map(|panel| panel["targets"].as_array().unwrap());
    let queries = queries.map(|target| target["expr"].as_str().unwrap());
    let queries: Vec<_> = queries
        .map(|query| {
            query
                .replace("$instance", ".*")
                .replace("$__rate_interval", "1m")
        })
        .collect();
    assert!(queries.len() > 15);

    let mut client = paris.client();
    for query in &queries {
        wait_for(query, || {
            client.expect(&[("SET k v", "+OK"), ("GET k", "\"v\""), ("GET gone", "$-1")]);
            let values = prometheus.query(query)?;
            (!values.is_empty() && values.iter().any(|value| !value.is_nan())).then_some(())
        });
    }

    assert_eq!(prometheus.query("sum(quipu_ready)"), Some(vec![2.0]));
    assert_eq!(
        prometheus.query("ALERTS{alertstate=\"firing\"}"),
        Some(Vec::new())
    );
    let commands = prometheus
        .query("quipu_calls_total{command=\"get\"}")
        .unwrap();
    assert!(commands.iter().any(|calls| *calls > 10.0), "{commands:?}");
}

#[test]
#[ignore = "needs prometheus"]
fn the_alerts_fire_when_they_should() {
    let program = tool("promtool");
    for arguments in [
        ["check", "rules", "prometheus-alerts.yml"],
        ["test", "rules", "prometheus-alerts-test.yml"],
    ] {
        let output = Command::new(&program)
            .args(arguments)
            .current_dir(root().join("deploy"))
            .run();
        assert!(output.status.success(), "{output:?}");
    }
}
