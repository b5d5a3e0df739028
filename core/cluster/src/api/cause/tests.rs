//! Tests of what causes show to whom, and of their stored forms.

use alloc::format;

use standin_base::failure::{Ending, Failure};
use standin_base::private::{Private, WITHHELD};
use standin_base::reader::{Audience, Reader};

use super::*;

const FILE: Reader<'_> = Reader { audience: Audience::PublicFile, instance: None };
const PAGE: Reader<'_> = Reader { audience: Audience::Page, instance: None };

fn address(last: u8) -> IpAddr {
    IpAddr::from([10, 0, 0, last])
}

fn because(obstacle: Obstacle<CauseNode, UnixMicros>) -> Cause {
    Reason::Ineligible(CauseNode::Host { address: address(1), name: Some("web1".into()) }, obstacle).into()
}

fn secret() -> Failure {
    Failure { ending: Some(Ending::Exited(1)), details: Private::new("hunter2") }
}

fn check_down() -> ServiceFault {
    ServiceFault::CheckDown { check: "db".into(), serves_last: false, failure: Some(secret()) }
}

fn in_group(cause: Cause) -> Cause {
    Cause::WithGroup { culprit: address(100), cause: Box::new(cause) }
}

#[test]
fn only_an_operator_sees_output() {
    let check = "check db is down: exited with status 1: hunter2 was unhealthy: hunter2";
    let causes = [
        because(Obstacle::Unhealthy { check: Some(check_down()) }),
        because(Obstacle::CheckDown {
            check: ServiceFault::UnitFailed { unit: "db".into(), failure: secret() },
        }),
        because(Obstacle::CheckDown { check: ServiceFault::decode("hunter2") }),
        because(Obstacle::ClaimRefused { address: address(100), problem: secret() }),
        Cause::of_stored(&format!("node a was unhealthy: {check}"), None),
        Cause::of_stored(&format!("node a could not serve it: {check}"), None),
        Cause::of_stored("node a could not claim fd00::: hunter2", None),
        Cause::of_stored("public", Some("hunter2")),
        Cause::of_reported("the words of a later release: hunter2"),
    ];

    for cause in causes.into_iter().flat_map(|cause| [cause.clone(), in_group(cause)]) {
        assert!(cause.describe(Reader::OPERATOR).contains("hunter2"), "{cause:?}");
        for public in
            [cause.describe(FILE), cause.describe(PAGE), cause.withheld().describe(Reader::OPERATOR)]
        {
            assert!(!public.contains("hunter2"), "{public}");
        }
    }
}

#[test]
fn a_stored_sentence_keeps_its_public_part() {
    for (sentence, public) in [
        (
            "node a was unhealthy: check db is down: timed out: x",
            "node a was unhealthy: check db is down: timed out: *",
        ),
        ("node a could not claim fd00::: x", "node a could not claim fd00::: *"),
        ("node a was unhealthy: check db is down: it is recovering, successes in a row: 1", ""),
        ("node a could not serve it: an event script failed there", ""),
        ("node a was lost: last heard at 04:00:25.783", ""),
    ] {
        let public = if public.is_empty() { sentence.into() } else { public.replace('*', WITHHELD) };

        assert_eq!(Cause::of_stored(sentence, None).describe(Reader::OPERATOR), sentence);
        assert_eq!(Cause::of_stored(sentence, None).describe(FILE), public);
        assert_eq!(Cause::of_stored(&public, None).describe(FILE), public);
    }
}

#[test]
fn a_cause_is_found_inside_its_group() {
    let cause = in_group(because(Obstacle::CheckDown { check: check_down() }));

    assert_eq!(cause.failed_check(), Some("db"));
    assert_eq!(cause.blamed_node(), Some(address(1)));
}

#[test]
fn a_holder_that_was_only_found_is_unobserved() {
    assert!(Cause::from(Reason::Unobserved).is_unobserved());
    assert!(Cause::of_stored("node a was serving it when this node reached it", None).is_unobserved());
    assert!(
        !Cause::of_stored("node a was unhealthy: check db is down: the daemon on this node", None)
            .is_unobserved()
    );
    assert!(!because(Obstacle::ShuttingDown).is_unobserved());
}

#[test]
fn nodes_agree_on_a_loss_without_its_time() {
    let lost = |heard| in_group(because(Obstacle::Lost { heard }));
    let isolated = Cause::WhileIsolated { cause: Box::new(lost(Some(UnixMicros(1_000)))) };

    assert_eq!(isolated.without_last_heard(), lost(None));
}

#[cfg(feature = "serde")]
mod json {
    use serde_json::{from_value, json, to_value};

    use super::*;

    #[test]
    fn the_stored_names_stay() {
        let node = json!({ "address": "10.0.0.1", "name": "web1" });
        let inferred = |obstacle| json!({ "kind": "inferred", "reason": { "ineligible": [node, obstacle] } });
        for (cause, stored) in [
            (Cause::UnservedAtStart, json!({ "kind": "unserved-at-start" })),
            (Cause::NoQuorum { cause: None, silence: None }, json!({ "kind": "no-quorum", "cause": null })),
            (
                Cause::NoQuorum {
                    cause: None,
                    silence: Some(Box::new(Silence {
                        observer: CauseNode::Host { address: address(1), name: Some("web1".into()) },
                        unheard: [CauseNode::Host { address: address(2), name: None }].into(),
                        without_link: ["eth0".into()].into(),
                    })),
                },
                json!({
                    "kind": "no-quorum",
                    "cause": null,
                    "silence": {
                        "observer": node,
                        "unheard": [{ "address": "10.0.0.2" }],
                        "without_link": ["eth0"],
                    },
                }),
            ),
            (because(Obstacle::ShuttingDown), inferred(json!("shutting-down"))),
            (
                because(Obstacle::Lost { heard: Some(UnixMicros(1_000)) }),
                inferred(json!({ "lost": { "heard": 1_000 } })),
            ),
            (
                in_group(because(Obstacle::CheckDown { check: check_down() })),
                json!({
                    "kind": "with-group",
                    "culprit": "10.0.0.100",
                    "cause": inferred(json!({
                        "check-down": { "check": "check db is down: exited with status 1: hunter2" },
                    })),
                }),
            ),
            (
                Cause::of_stored("moved by hand", None),
                json!({ "kind": "stored", "public": "moved by hand", "failure": "", "private": null }),
            ),
        ] {
            assert_eq!(to_value(&cause).unwrap(), stored);
            assert_eq!(from_value::<Cause>(stored).unwrap(), cause);
        }
    }

    #[test]
    fn the_snapshots_of_0_8_0_are_read() {
        let check = "check db is down: exited with status 1: hunter2";
        let reason: Reason =
            from_value(json!({ "Ineligible": [1, { "CheckDown": { "check": check } }] })).unwrap();
        let cause: Cause = from_value(json!("moved by hand")).unwrap();

        assert_eq!(
            reason,
            Reason::Ineligible(standin_leases::Member(1), Obstacle::CheckDown { check: check_down() })
        );
        assert_eq!(cause.describe(PAGE), "moved by hand");
    }

    #[test]
    fn a_last_move_has_a_sentence_and_a_reason() {
        let last = LastMove { why: Reason::Manual.into(), cause: CauseLabel::ByHand, ..LastMove::default() };

        let sent = to_value(&last).unwrap();

        assert_eq!(sent["why"], last.why.describe(Reader::OPERATOR));
        assert_eq!(sent["cause"], CauseLabel::ByHand.as_str());
        assert_eq!(from_value::<LastMove>(sent).unwrap(), last);
    }

    #[test]
    fn the_last_move_of_another_release_falls_back_to_its_sentence() {
        for sent in [
            json!({ "why": "it was eaten" }),
            json!({ "why": "it was eaten", "cause": "eaten", "reason": { "kind": "eaten" } }),
        ] {
            let last: LastMove = from_value(sent).unwrap();

            assert_eq!(last.why.describe(Reader::OPERATOR), "it was eaten");
            assert_eq!(last.cause, CauseLabel::Unknown);
        }
    }
}
