//! The transmission phase: requests in, replies out, until one side ends it.

use crate::budget::Budget;
use crate::connection::{Connection, TransmissionEnd};
use crate::doubt;
use crate::export::{Command, Export, PAYLOAD_BYTES_MAX, Request};
use crate::inbound::Inbound;
use crate::limits::Limits;
use crate::reply::{Answer, EXTENTS_MAX, Expects, Extent, Reply};
use crate::request::{
    Accepted, HEADER_BYTES, Kind, PAYLOAD_DISCARDED_BYTES_MAX, RequestHeader, Rules, Verdict,
};
use crate::throttle::Throttle;
use crate::window::Window;
use crate::writer;
use std::io;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc::{self, UnboundedSender};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};

/// Memory of the longest answer to BLOCK_STATUS.
const STATUS_BYTES_MAX: usize = EXTENTS_MAX * size_of::<Extent>();

/// Stops the writer, and closes its window, when its connection's task is dropped.
struct Writer(JoinHandle<()>, Arc<Window>);

impl Drop for Writer {
    fn drop(&mut self) {
        self.0.abort();
        self.1.close();
    }
}

/// Serves requests until the client or the owner ends it, then sends what is answered within [`Limits::drain`].
pub(crate) async fn run<R, W>(
    inbound: &mut Inbound<R>,
    write: W,
    export: &Arc<dyn Export>,
    rules: &Rules,
    limits: &Limits,
    budget: Arc<Budget>,
    connection: &Connection,
) -> TransmissionEnd
where
    R: AsyncRead + Unpin,
    W: AsyncWrite + Unpin + Send + 'static,
{
    let window = Arc::new(Window::within(
        budget,
        limits.requests_in_flight,
        limits.payload_bytes_in_flight,
    ));
    let (answers, answered) = mpsc::unbounded_channel();
    connection.life().takes(&window, answers.downgrade());
    let writing = tokio::spawn(writer::run(
        write,
        answered,
        window.clone(),
        rules.structured,
        connection.clone(),
    ));
    let mut writer = Writer(writing, window.clone());
    let reader = Reader {
        inbound,
        export: &**export,
        throttle: export.throttle(),
        answers,
        rules,
        window: &window,
        limits,
        connection,
    };
    let end = tokio::select! {
        end = reader.read_all() => end,
        end = connection.closed() => end,
        _ = &mut writer.0 => return TransmissionEnd::Unwritable,
    };
    // The reader's sender is gone: the writer ends once every request in flight is answered. A broken socket takes no
    // more replies, and a dead client none, so there the wait would only delay the detach.
    if !matches!(end, TransmissionEnd::Socket(_) | TransmissionEnd::Dead(_))
        && timeout(limits.drain, &mut writer.0).await.is_err()
    {
        connection.life().owes_reply();
        tracing::debug!(
            ?connection,
            "NBD replies still missing when the connection closed"
        );
    }
    end
}

/// Turns what a client sends into requests of the export.
struct Reader<'a, R> {
    inbound: &'a mut Inbound<R>,
    export: &'a dyn Export,
    throttle: Option<&'a Throttle>,
    answers: UnboundedSender<Answer>,
    rules: &'a Rules,
    window: &'a Window,
    limits: &'a Limits,
    connection: &'a Connection,
}

impl<R: AsyncRead + Unpin> Reader<'_, R> {
    async fn read_all(mut self) -> TransmissionEnd {
        loop {
            match self.read_request().await {
                Ok(None) => {}
                Ok(Some(end)) => return end,
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                    return TransmissionEnd::Left;
                }
                Err(error) => return TransmissionEnd::Socket(error),
            }
        }
    }

    /// Reads one request and hands it to the export, or refuses it.
    async fn read_request(&mut self) -> io::Result<Option<TransmissionEnd>> {
        let Some(header) = self.inbound.header::<HEADER_BYTES>().await? else {
            return Ok(Some(TransmissionEnd::Left));
        };
        let Some(header) = RequestHeader::decode(&header) else {
            return Ok(Some(TransmissionEnd::Nonsense(
                "a request has the wrong magic number",
            )));
        };
        self.connection.life().owes_reply();
        match header.check(self.rules) {
            Verdict::Disconnect => Ok(Some(TransmissionEnd::Disconnected)),
            Verdict::Accepted(accepted) => self.take(&header, accepted).await,
            Verdict::Refused(errno, message) => {
                self.admit(0).await;
                let payload_bytes = header.payload_bytes();
                let too_long = payload_bytes > PAYLOAD_DISCARDED_BYTES_MAX;
                if !too_long {
                    self.inbound.discard(u64::from(payload_bytes)).await?;
                }
                Reply::new(self.answers.clone(), header.cookie, 0, Expects::Done)
                    .error(errno, message);
                let end = TransmissionEnd::Nonsense("a WRITE is far too long");
                Ok(too_long.then_some(end))
            }
        }
    }

    async fn take(
        &mut self,
        header: &RequestHeader,
        accepted: Accepted,
    ) -> io::Result<Option<TransmissionEnd>> {
        if let Some(throttle) = self.throttle.filter(|it| it.is_limited())
            && let Some(bytes) = accepted.charged_bytes()
        {
            let since = Instant::now();
            throttle.pass(bytes).await;
            self.doubt_if_late(since);
        }
        let window_bytes = accepted.window_bytes();
        self.admit(window_bytes).await;
        let payload_bytes = header.payload_bytes() as usize;
        let command = match accepted.kind {
            Kind::Read => Command::Read,
            Kind::Write => Command::Write {
                payload: self
                    .window
                    .transfer(self.inbound.payload(payload_bytes))
                    .await?,
            },
            Kind::Flush => Command::Flush,
            Kind::Trim => Command::Trim,
            Kind::WriteZeroes { no_hole, fast } => Command::WriteZeroes { no_hole, fast },
            Kind::BlockStatus { one } => Command::BlockStatus { one },
            Kind::Cache => Command::Cache,
        };
        if accepted.kind.changes()
            && self.connection.life().is_doubted()
            && let Err(end) = doubt::prove(self.connection, self.window).await
        {
            return Ok(Some(end));
        }
        // From here to the export nothing is waited for: who is not doubted now is in front of whoever comes later.
        // Made after the payload is whole: a client that broke off gets no answer.
        let reply = Reply::new(
            self.answers.clone(),
            header.cookie,
            window_bytes,
            accepted.expects(),
        );
        let (offset, length) = (accepted.offset, u64::from(accepted.length));
        self.export.submit(
            Request {
                command,
                offset,
                length,
                fua: accepted.fua,
            },
            reply,
        );
        Ok(None)
    }

    /// Waits for a place in the window. What the client has sent lies unread meanwhile: if that took long, it may have died since.
    async fn admit(&mut self, bytes: usize) {
        if self.window.try_admit(bytes) {
            return;
        }
        let since = Instant::now();
        let export = self.export;
        self.window.admit(bytes, probe(export)).await;
        self.doubt_if_late(since);
    }

    fn doubt_if_late(&self, since: Instant) {
        if since.elapsed() >= self.limits.unread {
            self.connection.life().doubt();
        }
    }
}

/// Returns when the export has answered a flush, which takes no memory.
async fn probe(export: &dyn Export) {
    let (answers, mut answered) = mpsc::unbounded_channel();
    let request = Request {
        command: Command::Flush,
        offset: 0,
        length: 0,
        fua: false,
    };
    export.submit(request, Reply::new(answers, 0, 0, Expects::Done));
    answered.recv().await;
}

impl Accepted {
    /// The bytes that count against a bandwidth limit; none if it passes all limits.
    fn charged_bytes(&self) -> Option<u32> {
        match self.kind {
            Kind::Read | Kind::Write => Some(self.length),
            // It may cover 4 GiB, and its debt would then stop the volume for up to an hour.
            Kind::WriteZeroes {
                no_hole: true,
                fast: false,
            } => Some(self.length.min(PAYLOAD_BYTES_MAX)),
            Kind::Trim | Kind::WriteZeroes { .. } => Some(0),
            Kind::Flush | Kind::BlockStatus { .. } | Kind::Cache => None,
        }
    }

    /// What the request takes of its connection's window: the payload that comes with it, or with its reply.
    fn window_bytes(&self) -> usize {
        match self.kind {
            Kind::Read | Kind::Write => self.length as usize,
            Kind::BlockStatus { one: false } => STATUS_BYTES_MAX.min(self.length as usize),
            Kind::Flush
            | Kind::Trim
            | Kind::WriteZeroes { .. }
            | Kind::BlockStatus { one: true }
            | Kind::Cache => 0,
        }
    }

    fn expects(&self) -> Expects {
        let length = u64::from(self.length);
        match self.kind {
            Kind::Read => Expects::Data {
                offset: self.offset,
                length,
            },
            Kind::BlockStatus { one } => Expects::Status { length, one },
            Kind::Write | Kind::Flush | Kind::Trim | Kind::WriteZeroes { .. } | Kind::Cache => {
                Expects::Done
            }
        }
    }
}
