//! Runs a command of the real command line on a thread that takes turns.

use std::ffi::OsString;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use leader::clusters::ClusterAccess;
use parking_lot::Mutex;
use proto::wire::Wire;
use replisome::{Commands, Host};
use replisome_tests::child::{Exit, Signal};
use replisome_tests::simulated::Process;

use crate::kafka::KafkaAccess;
use crate::network::Machine;
use crate::world::{self, Ending};
use crate::{faults, turns};

/// That of a main thread.
const STACK_BYTES: usize = 8 << 20;
/// Of a Rust program that has panicked.
const PANIC_CODE: u8 = 101;

/// Building a parser takes longer than most commands.
static IDLE_PARSERS: Mutex<Vec<Commands>> = Mutex::new(Vec::new());

#[derive(Debug)]
pub struct CommandProcess(Command);

#[derive(Clone, Debug, Default)]
struct Command {
    machine: Machine,
    stdout: Arc<Mutex<String>>,
    stderr: Arc<Mutex<String>>,
    ending: Ending,
}

impl CommandProcess {
    pub fn start(args: Vec<String>) -> Self {
        faults::on_command(&args);
        let command = Command::default();
        let admission = turns::admit_thread();
        let own = command.clone();
        let run = move || admission(&mut || own.run(&args));
        thread::Builder::new().stack_size(STACK_BYTES).spawn(run).expect("start a thread");
        Self(command)
    }
}

impl Command {
    fn run(&self, args: &[String]) {
        let mut parser = IDLE_PARSERS.lock().pop().unwrap_or_default();
        let words = ["replisome"].into_iter().chain(args.iter().map(String::as_str)).map(OsString::from);
        let code = catch_unwind(AssertUnwindSafe(|| parser.run(Rc::new(self.clone()), words))).unwrap_or(PANIC_CODE);
        IDLE_PARSERS.lock().push(parser);
        if !self.machine.is_dead() {
            self.machine.kill();
            self.ending.exit(code);
            world::note_command(args, code, &self.stdout.lock(), &self.stderr.lock());
        }
    }
}

impl Host for Command {
    fn wire(&self) -> Arc<dyn Wire> {
        Arc::new(self.machine.clone())
    }

    fn kafka(&self) -> Arc<dyn ClusterAccess> {
        Arc::new(KafkaAccess::new("command", &self.machine))
    }

    fn block_on(&self, work: Pin<&mut dyn Future<Output = ()>>) -> io::Result<()> {
        // A killed command unwinds without a message.
        turns::block_on(self.machine.while_alive(work)).unwrap_or_else(|| resume_unwind(Box::new(())));
        Ok(())
    }

    fn write_stdout(&self, text: &str) -> io::Result<()> {
        self.stdout.lock().push_str(text);
        Ok(())
    }

    fn write_stderr(&self, text: &str) -> io::Result<()> {
        self.stderr.lock().push_str(text);
        Ok(())
    }
}

impl Process for CommandProcess {
    fn signal(&mut self, signal: Signal) {
        assert_eq!(signal, Signal::Kill, "only SIGKILL is simulated for a command");
        if !self.0.ending.has_ended() {
            self.0.machine.kill();
            self.0.ending.kill();
        }
    }

    fn wait(&mut self, deadline: Duration) -> Option<Exit> {
        self.0.ending.wait(deadline)
    }

    fn stdout(&self) -> String {
        self.0.stdout.lock().clone()
    }

    fn stderr(&self) -> String {
        self.0.stderr.lock().clone()
    }
}

impl Drop for CommandProcess {
    fn drop(&mut self) {
        self.signal(Signal::Kill);
    }
}
