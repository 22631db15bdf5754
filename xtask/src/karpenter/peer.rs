//! Asks the program `karpenter-oracle` of `tools/controllers`.

use ostler_model::fingerprint;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// What an autoscaler does about the pending pods.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Answer {
    /// The offering of each new node.
    pub(super) bought: Vec<String>,
    /// The pods that get no node.
    pub(super) pending: BTreeSet<String>,
    pub(super) seconds: f64,
}

/// Karpenter breaks ties at random, so a run can be repeated only with its answers.
pub(super) struct Karpenter {
    program: Child,
    /// By the fingerprint of the question.
    answers: BTreeMap<u64, Answer>,
    has_news: bool,
}

impl Karpenter {
    pub(super) fn start(program: &Path) -> Result<Self, String> {
        let started = Command::new(program).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let hint =
            |error| format!("cannot start {}: {error}; `make controllers` builds it", program.display());
        Ok(Self { program: started.map_err(hint)?, answers: BTreeMap::new(), has_news: false })
    }

    pub(super) fn recall(&mut self, file: &Path) -> io::Result<()> {
        if file.exists() {
            self.answers = serde_json::from_slice(&std::fs::read(file)?)?;
        }
        Ok(())
    }

    pub(super) fn save(&self, file: &Path) -> io::Result<()> {
        if !self.has_news {
            return Ok(());
        }
        std::fs::write(file, serde_json::to_vec(&self.answers)?)
    }

    pub(super) fn ask(&mut self, question: &Value) -> Result<Answer, String> {
        let line = format!("{question}\n");
        let key = fingerprint(&line);
        if let Some(known) = self.answers.get(&key) {
            return Ok(known.clone());
        }

        let answer = self.exchange(&line).map_err(|error| format!("Karpenter did not answer: {error}"))?;
        self.answers.insert(key, answer.clone());
        self.has_news = true;
        Ok(answer)
    }

    fn exchange(&mut self, question: &str) -> io::Result<Answer> {
        let input = self.program.stdin.as_mut().ok_or(io::ErrorKind::BrokenPipe)?;
        input.write_all(question.as_bytes())?;

        let output = self.program.stdout.as_mut().ok_or(io::ErrorKind::BrokenPipe)?;
        let mut line = String::new();
        BufReader::new(output).read_line(&mut line)?;
        Ok(serde_json::from_str(&line)?)
    }
}

impl Drop for Karpenter {
    fn drop(&mut self) {
        // Waiting closes its input, which ends it.
        _ = self.program.wait();
    }
}
