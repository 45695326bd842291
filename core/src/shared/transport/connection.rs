//! A client's connection to the leader, for one request after the other.

use std::io;

use super::link::{Inbox, Link};
use super::mailbox::{Mailbox, Side};
use super::ring::RingClient;
use super::wire::{Fields, Frame, Wire};
use crate::runtime::error::Result;
use crate::sys::SharedMemory;
use crate::sys::words::Words;

/// The number of the request to send only appends on a connection from now on, which wait for their
/// sync. Its answer is one byte, with the memory of the [ring](super::ring).
pub(super) const GATHER: u8 = 4;
/// The number of the request for a [mailbox](super::mailbox). Its answer is like that of `GATHER`.
pub(super) const MAILBOX: u8 = 5;
/// A connection asks for its mailbox after so many requests. A short program saves the cost.
const MAILBOX_AFTER: u64 = 32;

/// What a connection is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Line {
    Calls,
    /// Appends that wait for their sync. The leader [gathers](super::gather) them.
    Appends,
}

/// Its methods fail if it has ended. While the leader is silent, `goes_on` decides whether to wait.
#[derive(Debug)]
pub(super) struct Connection {
    pub(super) line: Line,
    pub(super) link: Link,
    pub(super) has_ended: bool,
    inbox: Inbox,
    /// Only for [`Line::Appends`], and only where processes can share memory.
    seat: Option<RingClient>,
    /// The same for [`Line::Calls`].
    mailbox: Option<Mailbox>,
    /// The last answer from shared memory.
    answer: Vec<u8>,
    requests: u64,
}

impl Connection {
    pub(super) fn new(link: Link) -> Self {
        let has_ended = Default::default();
        let inbox = Default::default();
        let seat = Default::default();
        let mailbox = Default::default();
        let answer = Default::default();
        let requests = Default::default();
        Self { line: Line::Calls, link, has_ended, inbox, seat, mailbox, answer, requests }
    }

    /// Makes this a connection for [`Line::Appends`].
    pub(super) fn switch_to_appends(&mut self, goes_on: impl Fn() -> bool) -> io::Result<()> {
        let (number, files) = self.ask_for_memory(&mut Frame::of(&GATHER), goes_on)?;
        (self.line, self.seat) = (Line::Appends, RingClient::new(number, &files));
        Ok(())
    }

    /// Sends a request whose answer is one byte, with shared memory if the leader can make any.
    pub(super) fn ask_for_memory(
        &mut self,
        request: &mut Frame,
        goes_on: impl Fn() -> bool,
    ) -> io::Result<(u8, Vec<SharedMemory>)> {
        if !self.send_in_memory(request, false)? {
            self.link.send(request.bytes(), &goes_on)?;
        }
        self.link.receive_files(goes_on)
    }

    /// Returns false if the socket must carry the request. `listens` is false if it must carry the
    /// answer.
    fn send_in_memory(&mut self, request: &Frame, listens: bool) -> io::Result<bool> {
        let may_send = self.mailbox.as_ref().map_or(self.seat.is_some(), Mailbox::other_listens);
        if may_send {
            // If the program has closed the socket, the request is sent on a new connection. The
            // leader must not find it here, too.
            self.link.socket().get()?;
        }
        Ok(match (&mut self.mailbox, &self.seat) {
            (Some(mailbox), _) => may_send && mailbox.send(request.fields(), listens),
            (_, Some(seat)) => seat.ask(request),
            (None, None) => false,
        })
    }

    /// Sends a request, and returns the answer.
    pub(super) fn exchange<T: for<'a> Wire<'a>>(
        &mut self,
        request: &mut Frame,
        goes_on: &dyn Fn() -> bool,
    ) -> io::Result<Result<T>> {
        let mut answer = None;
        self.exchange_bytes(request, goes_on, &mut |bytes| {
            answer = Some(Fields(bytes).take::<Result<T>>().and_then(|outcome| outcome));
        })?;
        answer.ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
    }

    /// Calls `read` with the answer, unless the leader has closed the connection. This is not
    /// generic, so that it is compiled once.
    fn exchange_bytes(
        &mut self,
        request: &mut Frame,
        goes_on: &dyn Fn() -> bool,
        read: &mut dyn FnMut(&[u8]),
    ) -> io::Result<()> {
        self.requests += 1;
        if self.requests == MAILBOX_AFTER && self.line == Line::Calls {
            let (_, files) = self.ask_for_memory(&mut Frame::of(&MAILBOX), goes_on)?;
            let words = files.first().and_then(|memory| Words::map(memory).ok());
            self.mailbox = words.map(|words| Mailbox::new(words, Side::Client));
        }
        let is_in_memory = self.send_in_memory(request, true)?;
        if !is_in_memory {
            self.link.send(request.bytes(), goes_on)?;
        }
        let is_answered = match (&mut self.mailbox, &self.seat) {
            (Some(mailbox), _) => {
                mailbox.receive(&mut self.answer).map_err(|_| io::ErrorKind::InvalidData)?
            }
            (_, Some(seat)) => {
                is_in_memory && seat.answer(&self.link, &mut self.answer, goes_on)?
            }
            (None, None) => false,
        };
        if is_answered {
            read(&self.answer);
            return Ok(());
        }
        match self.link.receive(&mut self.inbox, goes_on) {
            Ok(answer) => answer.map(read),
            Err(_) => {
                // After this, an answer is either here, or the leader learns that it was not taken.
                self.link.close();
                self.has_ended = true;
                self.link.receive(&mut self.inbox, || false)?.map(read)
            }
        };
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::error::Error;
    use crate::shared::transport::gather::Gatherer;
    use crate::shared::transport::{Appended, Gather};
    use crate::sys::socket_pair;
    use crate::types::status::Status;

    /// Answers with an error that has the text of the request several times.
    struct Echo;

    impl Gather for Echo {
        fn wait_for_round(&self) {}

        fn store(&mut self, mut request: Fields<'_>) -> Result<Appended> {
            let (times, text): (u32, &str) = request.take()?;
            request.end()?;
            let error = Some(Error::new(Status::Io, text.repeat(times as usize)));
            Ok(Appended { end: 0, results: Vec::new(), error })
        }

        fn has_own(&self) -> bool {
            false
        }

        fn sync(&mut self) -> Result<Option<Error>> {
            Ok(None)
        }
    }

    fn join(gatherer: &Gatherer) -> Connection {
        let (own, other) = socket_pair().unwrap();
        let mut connection = Connection::new(Link::to_client(own));
        let other = Link::to_client(other);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                let mut inbox = Inbox::default();
                assert_eq!(other.receive(&mut inbox, || true).unwrap(), Some(&[GATHER][..]));
                gatherer.take(other.into()).unwrap();
            });
            connection.switch_to_appends(|| true).unwrap();
        });
        connection
    }

    fn check_echo(connection: &mut Connection, bytes: usize, times: u32) {
        let text: String = ('a'..='w').cycle().take(bytes).collect();
        let mut request = Frame::new();
        request.put(&(times, &*text));
        let answer: Appended = connection.exchange(&mut request, &|| true).unwrap().unwrap();
        let sent = Error::new(Status::Io, text.repeat(times as usize));
        assert!(answer.error.unwrap().to_string() == sent.to_string(), "{times} times {bytes}");
    }

    #[test]
    fn requests_and_answers_of_any_length_arrive_with_and_without_the_ring() {
        let gatherer = Gatherer::start(Echo).unwrap();
        let mut connection = join(&gatherer);
        for _ in 0..2 {
            // Around the length of a word, and around that of a slot.
            for bytes in (1..20).chain(65_480..65_540) {
                check_echo(&mut connection, bytes, 1);
            }
            check_echo(&mut connection, 100, 1000);
            check_echo(&mut connection, 100_000, 0);
            connection.seat = None;
        }
        drop(connection);
        gatherer.stop();
    }

    #[test]
    fn the_thread_ends_if_the_server_cannot_start() {
        let gatherer = Gatherer::start(Echo).unwrap();
        drop(join(&gatherer));
        let (dropped, heard) = std::sync::mpsc::channel();
        std::thread::spawn(move || {
            drop(gatherer);
            dropped.send(())
        });
        assert_eq!(heard.recv_timeout(crate::tests::PATIENCE), Ok(()));
    }

    #[test]
    #[cfg_attr(
        any(not(target_os = "linux"), cairnlog_portable),
        ignore = "needs Linux: memory that processes share"
    )]
    fn more_clients_than_bits_get_their_own_answers() {
        let gatherer = Gatherer::start(Echo).unwrap();
        std::thread::scope(|scope| {
            for bytes in 1..=40 {
                let mut connection = join(&gatherer);
                assert!(connection.seat.is_some());
                scope.spawn(move || {
                    (1..200).for_each(|times| check_echo(&mut connection, bytes, times))
                });
            }
        });
        gatherer.stop();
    }

    #[test]
    #[cfg_attr(
        any(not(target_os = "linux"), cairnlog_portable),
        ignore = "needs Linux: memory that processes share"
    )]
    fn nonsense_in_the_ring_ends_only_its_own_connection() {
        let gatherer = Gatherer::start(Echo).unwrap();
        let mut good = join(&gatherer);
        for length in [0, 3, 65_528, 65_529, u32::MAX] {
            let mut bad = join(&gatherer);
            // So that the gatherer sleeps, and the clients do not know it.
            std::thread::sleep(std::time::Duration::from_millis(20));
            bad.seat.as_ref().unwrap().scribble(length);
            check_echo(&mut good, 10, 1);
            assert_eq!(bad.link.receive(&mut bad.inbox, || true).unwrap(), None);
            assert!(bad.exchange::<Appended>(&mut Frame::new(), &|| true).is_err());
        }
        drop(good);
        gatherer.stop();
    }
}
