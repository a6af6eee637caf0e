//! A cluster of three brokers for tests.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

pub struct Cluster {
    troupe: Child,
    told: serde_json::Value,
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
            .expect("troupe does not start");
        let mut line = String::new();
        BufReader::new(troupe.stdout.take().unwrap()).read_line(&mut line).unwrap();
        let told = serde_json::from_str(&line).expect("troupe did not become ready");
        Cluster { troupe, told }
    }

    pub fn bootstrap_servers(&self) -> &str {
        self.told["bootstrap_servers"].as_str().unwrap()
    }

    /// Has the nodes suffer something, such as kill?node=2 (docs/guides/testing.md).
    pub fn suffer(&self, what: &str) {
        let faults = self.told["faults"].as_str().unwrap();
        ureq::post(format!("{faults}/{what}")).send_empty().unwrap();
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        drop(self.troupe.stdin.take()); // its end; it would also end if this process died
        self.troupe.wait().unwrap();
    }
}
