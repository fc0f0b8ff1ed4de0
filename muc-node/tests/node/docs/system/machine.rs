//! A machine on which a test types the commands of a page.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Stdio};

use tempfile::TempDir;
use warren_test_netns::{Host, Lan};
use warren_testkit::direct::{Connector, DirectClient, PASSWORD};
use warren_testkit::node::binary;

/// A host with one shell in an empty directory, and its own mounts.
pub struct Machine {
    pub host: Host,
    home: TempDir,
    shell: Child,
}

impl Machine {
    pub fn new(lan: &Lan) -> Self {
        let host = lan.add_host().unwrap();
        let home = tempfile::tempdir().unwrap();
        let programs = Path::new(binary().unwrap()).parent().unwrap();
        let shell = host
            .command("unshare")
            .args(["--mount", "bash", "-e"])
            .current_dir(&home)
            .env_clear()
            .env("PATH", format!("{}:{}", programs.display(), std::env::var("PATH").unwrap()))
            .env("home", home.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut machine = Self { host, home, shell };
        machine.run("trap 'jobs -p | xargs -r kill; wait' EXIT");
        machine
    }

    /// Runs commands, and returns their output.
    pub fn run(&mut self, commands: &str) -> String {
        let input = self.shell.stdin.as_mut().unwrap();
        writeln!(input, "{{\n{commands}\n}} < /dev/null > $home/output 2>&1; echo done").unwrap();
        let mut line = String::new();
        BufReader::new(self.shell.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
        assert_eq!(line, "done\n", "{commands}\n{}\n{}", self.read("output"), self.read("muc-node.log"));
        self.read("output")
    }

    pub fn read(&self, file: &str) -> String {
        fs::read_to_string(self.home.path().join(file)).unwrap_or_default()
    }

    /// Submits the form of a sign-up link, as a browser does.
    pub fn sign_up(&mut self, link: &str, name: &str) {
        let (origin, _) = link.split_once("/join/").unwrap();
        let form = format!("username={name}&name={name}&password={PASSWORD}");
        self.run(&format!("curl -sSf --cacert warren/ca.crt -H 'Origin: {origin}' -d '{form}' {link}"));
    }

    pub async fn login(&self, name: &str, domain: &str) -> DirectClient {
        let connector = Connector::starttls((self.host.addr(), 5222).into(), domain, &self.read("warren/ca.crt"));
        connector.unwrap().login(name, PASSWORD).await.unwrap()
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        // This closes the shell's input, so that it stops its node and exits.
        self.shell.wait().ok();
    }
}
