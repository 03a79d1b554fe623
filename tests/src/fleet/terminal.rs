//! Runs a command that asks a question.

use std::path::Path;

use super::{Fleet, TIMEOUT};
use crate::process::{Replisome, binary};

impl Fleet {
    /// Runs a command on a terminal, and types the answer after the question. Returns what the terminal shows.
    #[track_caller]
    pub fn answer_on_terminal(&self, command: &str, question: &str, answer: &str, code: i32) -> String {
        // `script` from util-linux provides the terminal.
        let run = r#"(for _ in $(seq 400); do grep -qF "$QUESTION" stdout.log && break; sleep 0.1; done; echo "$ANSWER") |
            script -qec "stty cols 500; exec \"$REPLISOME\" $COMMAND" /dev/null"#;
        let binary = binary().display().to_string();
        let controllers = self.addresses().join(",");
        let environment = [
            ("REPLISOME", &*binary),
            ("REPLISOME_CONTROLLERS", &*controllers),
            ("COMMAND", command),
            ("QUESTION", question),
            ("ANSWER", answer),
        ];
        let mut terminal = Replisome::start_binary(Path::new("sh"), "terminal", ["-c", run], &environment);
        terminal.wait_for_code(code, TIMEOUT);
        terminal.stdout()
    }
}
