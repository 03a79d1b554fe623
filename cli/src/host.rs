//! What a command uses of its surroundings: the network, the runtime, Kafka, and its two output streams. A test replaces them, to
//! run many commands and their fleet in one process.

use std::cell::RefCell;
use std::io::{self, Write};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;

use kafka_net::clients::KafkaClients;
use leader::clusters::ClusterAccess;
use proto::wire::{Tcp, Wire};

/// The surroundings of a command.
pub trait Host {
    /// Connects to controllers without TLS.
    fn wire(&self) -> Arc<dyn Wire>;

    /// For a command that reads the clusters itself.
    fn kafka(&self) -> Arc<dyn ClusterAccess>;

    /// Runs the future on this thread until it completes.
    fn block_on(&self, work: Pin<&mut dyn Future<Output = ()>>) -> io::Result<()>;

    /// Writes and flushes.
    fn write_stdout(&self, text: &str) -> io::Result<()>;

    fn write_stderr(&self, text: &str) -> io::Result<()>;
}

thread_local! {
    static CURRENT: RefCell<Rc<dyn Host>> = RefCell::new(Rc::new(ThisProcess));
}

/// The host of the command that this thread runs.
pub fn current() -> Rc<dyn Host> {
    CURRENT.with_borrow(Rc::clone)
}

pub fn set_current(host: Rc<dyn Host>) {
    CURRENT.set(host);
}

struct ThisProcess;

impl Host for ThisProcess {
    fn wire(&self) -> Arc<dyn Wire> {
        Arc::new(Tcp)
    }

    fn kafka(&self) -> Arc<dyn ClusterAccess> {
        Arc::new(KafkaClients)
    }

    fn block_on(&self, work: Pin<&mut dyn Future<Output = ()>>) -> io::Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(work);
        // A pending DNS lookup must not delay the end of the process.
        runtime.shutdown_background();
        Ok(())
    }

    fn write_stdout(&self, text: &str) -> io::Result<()> {
        let mut stdout = io::stdout().lock();
        stdout.write_all(text.as_bytes())?;
        stdout.flush()
    }

    fn write_stderr(&self, text: &str) -> io::Result<()> {
        io::stderr().write_all(text.as_bytes())
    }
}
