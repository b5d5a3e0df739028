//! For machines that are not `Clone`: a copy is rebuilt from the inputs so far, once it is used.

use std::cell::{OnceCell, RefCell};
use std::fmt::{self, Debug};
use std::net::SocketAddr;
use std::ops::Deref;
use std::rc::Rc;

use standin_base::machine::{Datagram, Deadline, Input, LinkId, LinkInput, Machine, Noticed, Outbox, Plain};
use standin_base::time::Instant;

/// A [`Machine`] but for `Clone`; each item is as there. It must change nothing outside of itself.
#[expect(missing_docs, reason = "each is explained at `Machine`")]
pub trait Replayable: Debug + Sized + 'static {
    type Job: Plain;
    type Done: Plain;
    type Fact: Plain;
    type Order: Plain;
    type Notice: Noticed;

    fn handle(&mut self, now: Instant, input: Input<'_, Replayed<Self>>, out: &mut Outbox<Replayed<Self>>);
    fn next_deadline(&self) -> Option<Deadline>;
    fn datagrams_at(&self) -> Option<SocketAddr> {
        None
    }
    fn datagram(&mut self, _: Instant, _: &Datagram, _: &mut Outbox<Replayed<Self>>) {}
}

/// An input that owns its bytes.
enum Kept<T: Replayable> {
    Bytes(LinkId, Vec<u8>),
    Datagram(Datagram),
    Other(Input<'static, Replayed<T>>),
}

type Inputs<T> = Vec<Rc<(Instant, Kept<T>)>>;

/// The machine of a [`Replayable`], which it derefs to. It keeps every input of its life.
pub struct Replayed<T: Replayable> {
    birth: Rc<dyn Fn() -> T>,
    /// Shared with its copies, until their inputs differ; the first `taken` are its own.
    inputs: Rc<RefCell<Inputs<T>>>,
    taken: usize,
    built: OnceCell<T>,
}

impl<T: Replayable> Kept<T> {
    fn give(&self, to: &mut T, now: Instant, out: &mut Outbox<Replayed<T>>) {
        match self {
            Self::Bytes(link, bytes) => to.handle(now, Input::Link(*link, LinkInput::Bytes(bytes)), out),
            Self::Datagram(datagram) => to.datagram(now, datagram, out),
            Self::Other(input) => to.handle(now, input.clone(), out),
        }
    }
}

impl<T: Replayable> Replayed<T> {
    /// `birth` makes the same machine each time.
    pub fn new(birth: impl Fn() -> T + 'static) -> Self {
        Self { birth: Rc::new(birth), inputs: Rc::default(), taken: 0, built: OnceCell::new() }
    }

    fn rebuild(&self) -> T {
        let mut machine = (self.birth)();
        for input in &self.inputs.borrow()[..self.taken] {
            input.1.give(&mut machine, input.0, &mut Outbox::new());
        }
        machine
    }

    fn take(&mut self, now: Instant, input: Kept<T>, out: &mut Outbox<Self>) {
        let mut machine = self.built.take().unwrap_or_else(|| self.rebuild());
        input.give(&mut machine, now, out);
        self.built = machine.into();
        if self.inputs.borrow().len() > self.taken {
            let own = self.inputs.borrow()[..self.taken].to_vec();
            self.inputs = Rc::new(own.into());
        }
        self.inputs.borrow_mut().push(Rc::new((now, input)));
        self.taken += 1;
    }
}

impl<T: Replayable> Deref for Replayed<T> {
    type Target = T;
    fn deref(&self) -> &T {
        self.built.get_or_init(|| self.rebuild())
    }
}

impl<T: Replayable> Clone for Replayed<T> {
    fn clone(&self) -> Self {
        Self {
            birth: self.birth.clone(),
            inputs: self.inputs.clone(),
            taken: self.taken,
            built: OnceCell::new(),
        }
    }
}

impl<T: Replayable> Debug for Replayed<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        T::fmt(self, f)
    }
}

impl<T: Replayable> Machine for Replayed<T> {
    type Job = T::Job;
    type Done = T::Done;
    type Fact = T::Fact;
    type Order = T::Order;
    type Notice = T::Notice;

    fn handle(&mut self, now: Instant, input: Input<'_, Self>, out: &mut Outbox<Self>) {
        use LinkInput::{Accepted, Bytes, Closed, Drained, Opened};
        let owned = match input {
            Input::Link(link, Bytes(bytes)) => return self.take(now, Kept::Bytes(link, bytes.to_vec()), out),
            Input::Link(link, Opened { local }) => Input::Link(link, Opened { local }),
            Input::Link(link, Accepted { port, from, local, peer_pid }) => {
                Input::Link(link, Accepted { port, from, local, peer_pid })
            }
            Input::Link(link, Drained) => Input::Link(link, Drained),
            Input::Link(link, Closed(why)) => Input::Link(link, Closed(why)),
            Input::Wake => Input::Wake,
            Input::Port(port, answer) => Input::Port(port, answer),
            Input::Job(job, done) => Input::Job(job, done),
            Input::Fact(fact) => Input::Fact(fact),
            Input::Order(order) => Input::Order(order),
        };
        self.take(now, Kept::Other(owned), out);
    }

    fn datagram(&mut self, now: Instant, datagram: &Datagram, out: &mut Outbox<Self>) {
        self.take(now, Kept::Datagram(datagram.clone()), out);
    }

    fn datagrams_at(&self) -> Option<SocketAddr> {
        T::datagrams_at(self)
    }

    fn next_deadline(&self) -> Option<Deadline> {
        T::next_deadline(self)
    }
}
