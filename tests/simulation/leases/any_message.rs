//! What others say may be anything: a node neither breaks nor runs hot.

use std::collections::BTreeSet;
use std::sync::Arc;

use standin_core::rng::Rng;
use standin_core::time::{Duration, Instant};
use standin_leases::message::{Addresses, Lists, Message, Report, Term};
use standin_leases::timing::Timing;
use standin_leases::{Config, Effect, ForeignMessage, Input, Leases, Member, Members, Plants};

use crate::world::{MS, addresses};

/// Small numbers; now and then any, or the last there is.
fn number(rng: &mut Rng) -> u64 {
    match rng.below(2_000) {
        0 => u64::MAX,
        1 => rng.bits(),
        other => other % 8,
    }
}

fn term(rng: &mut Rng) -> Term {
    Term { number: number(rng), leader: Member(rng.below(5) as u32), incarnation: number(rng) }
}

fn some(rng: &mut Rng) -> Addresses {
    addresses().into_iter().filter(|_| rng.below(2) == 0).collect()
}

fn members(rng: &mut Rng) -> Members {
    (0..5).map(Member).filter(|_| rng.below(4) > 0).collect()
}

fn report(rng: &mut Rng) -> Report {
    let (life, order) = (number(rng), number(rng));
    let lists = Lists {
        holds: some(rng),
        coming: some(rng),
        leaving: some(rng),
        offers: some(rng),
        refused: some(rng),
        failed: some(rng),
        wants: some(rng),
        ..Lists::default()
    };
    Report {
        incarnation: life,
        assignment: order,
        leased: rng.below(4) > 0,
        hears: members(rng),
        reaches: members(rng),
        flags: number(rng),
        digest: if rng.below(8) == 0 { number(rng) } else { lists.digest() },
        lists: (rng.below(4) > 0).then(|| Arc::new(lists)),
    }
}

fn message(rng: &mut Rng) -> Message {
    let of = Member(rng.below(5) as u32);
    match rng.below(11) {
        0 => {
            let (number, life) = (number(rng), number(rng));
            Message::Grant { number, incarnation: life, term: term(rng), known_digest: rng.below(3) }
        }
        1 => Message::Revoked { incarnation: number(rng) },
        2 => {
            let (number, term, lasts) = (number(rng), term(rng), Duration(number(rng)));
            Message::ExpiryQuery { node: of, number, term, validity: lasts }
        }
        3 => Message::ExpiryConfirmation { node: of, number: number(rng), term: term(rng) },
        4 => Message::Candidate {
            term: term(rng),
            is_binding: rng.below(2) == 0,
            reaches: rng.below(4) as u32,
        },
        5 => Message::Vote { term: term(rng), is_binding: rng.below(2) == 0, report: report(rng) },
        6 => Message::Resigned { term: term(rng), successor: (rng.below(2) == 0).then_some(of) },
        7 => Message::Revocation { node: of, incarnation: number(rng), term: term(rng) },
        8 => Message::ServedElsewhere { by_sender: rng.below(2) == 0 },
        9 => {
            let (life, answers, number) = (number(rng), number(rng), number(rng));
            Message::Assignment {
                term: term(rng),
                incarnation: life,
                granted_heartbeat: answers,
                number,
                addresses: some(rng),
            }
        }
        _ => {
            let asks = Duration(number(rng));
            let (number, term) = (number(rng), term(rng));
            Message::Heartbeat { number, requested: asks, term, report: report(rng), excluded: members(rng) }
        }
    }
}

/// What an honest node says to this.
fn reply(said: &Effect, rng: &mut Rng) -> Option<Message> {
    if let Effect::SendAll(Message::Heartbeat { number, term, report, .. }) = said {
        let (number, life, term) = (*number, report.incarnation, *term);
        return Some(Message::Grant { number, incarnation: life, term, known_digest: report.digest });
    }
    let Effect::SendAll(Message::Candidate { term, is_binding: real, .. }) = said else { return None };
    Some(Message::Vote { term: *term, is_binding: *real, report: report(rng) })
}

#[test]
fn a_node_takes_whatever_others_say() {
    let mut leaders = 0;
    for seed in 0..300 {
        let mut rng = Rng::new(seed, 7);
        let voters: BTreeSet<Member> = (0..3).map(Member).collect();
        let (me, timing, plants) = (Member(0), Timing::NORMAL, Plants::default());
        let mut now = Instant(MS);
        let pairs = seed % 5 == 0;
        let voters = if pairs { voters.into_iter().take(2).collect() } else { voters };
        let mut node =
            Leases::new(Config { me, voters, timing, incarnation: 7, two_node_rule: pairs, plants }, now);
        let offers = addresses().into_iter().collect();
        node.offer(now, &Lists { offers, ..Lists::default() });
        let (mut woken, mut led, mut replies) = (0, false, Vec::new());
        while now < Instant(6_000 * MS) {
            let mut out = Vec::new();
            let heard = now + Duration(rng.below(40 * MS));
            // As drivers do: never at once again.
            let due = node.next_deadline().max(now + Duration(MS));
            if due <= heard {
                now = due;
                woken += 1;
                node.handle(now, Input::Wake, &mut out);
            } else {
                now = heard;
                let honest = replies.pop().filter(|_| rng.below(8) > 0);
                let (from, said) = (Member(rng.below(4) as u32), honest.unwrap_or_else(|| message(&mut rng)));
                if rng.below(4) == 0 {
                    let foreign = ForeignMessage {
                        from: Some(from),
                        message: &said,
                        own_list_prevails: rng.below(2) == 0,
                    };
                    let _ = node.handle_foreign(now, foreign, &mut out);
                } else {
                    node.handle(now, Input::Received(from, said), &mut out);
                    node.check();
                }
            }
            replies.extend(out.iter().filter_map(|said| reply(said, &mut rng)));
            led |= node.leads();
            assert!(out.len() < 30, "seed {seed}: one input has {} effects", out.len());
        }
        assert!(woken < 1_000, "seed {seed}: woken {woken} times in 6 s");
        leaders += u32::from(led);
    }
    assert!(leaders > 30, "only {leaders} of these nodes ever led");
}
