//! Public names of earlier versions: the old name = the new one, by the place that still offers the old name.

#![expect(missing_docs, reason = "each note names the type that has the documentation")]

pub(crate) mod gossip_notice {
    use crate::notice::{FailoverMode, ForgetCause, NoElectionCause, PacketProblem, PreviousRole};

    #[deprecated(note = "now `PacketProblem`")]
    pub type Oddity = PacketProblem;
    #[deprecated(note = "now `ForgetCause`")]
    pub type Forgot = ForgetCause;
    #[deprecated(note = "now `NoElectionCause`")]
    pub type Barred = NoElectionCause;
    #[deprecated(note = "now `PreviousRole`")]
    pub type Was = PreviousRole;
    #[deprecated(note = "now `FailoverMode`")]
    pub type Manual = FailoverMode;
}

pub(crate) mod gossip_resp {
    #[deprecated(note = "now `ReplyWriter`")]
    pub type Out<'a> = crate::resp::ReplyWriter<'a>;
}

pub(crate) mod gossip_wire {
    use crate::wire::{EntryChanges, EntryTemplate, PacketError};

    #[deprecated(note = "now `PacketError`")]
    pub type Refused = PacketError;
    #[deprecated(note = "now `EntryTemplate`")]
    pub type Card = EntryTemplate;
    #[deprecated(note = "now `EntryChanges`")]
    pub type Fares = EntryChanges;
    #[doc(hidden)]
    pub use crate::wire::push_template as push_card;
}
