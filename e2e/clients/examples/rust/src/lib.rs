//! A cluster of three brokers for tests.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

pub struct Cluster {
    troupe: Child,
    info: serde_json::Value,
}

impl Cluster {
    pub fn start() -> Cluster {
        let program = std::env::var("TROUPE").unwrap_or_else(|_| "troupe".into());
        let mut troupe = Command::new(program)
            .args(["dev", "--ports", "auto", "--print", "json", "--until-stdin-closes"])
            .args(["--topic", "orders:6"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("failed to start troupe");
        let mut line = String::new();
        BufReader::new(troupe.stdout.take().unwrap()).read_line(&mut line).unwrap();
        let info = serde_json::from_str(&line).expect("troupe did not become ready");
        Cluster { troupe, info }
    }

    pub fn bootstrap_servers(&self) -> &str {
        self.info["bootstrap_servers"].as_str().unwrap()
    }

    /// Injects a fault, such as kill?node=2 (docs/guides/testing.md).
    pub fn inject_fault(&self, action: &str) {
        let faults = self.info["faults"].as_str().unwrap();
        ureq::post(format!("{faults}/{action}")).send_empty().unwrap();
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        drop(self.troupe.stdin.take()); // the cluster stops when stdin closes, even if this process crashes
        self.troupe.wait().unwrap();
    }
}
