//! Tests of the messages on the stream.

use proptest::prelude::*;

use super::*;

fn frame(message: &Message) -> Vec<u8> {
    let mut bytes = Vec::new();
    message.encode(&mut bytes);
    bytes
}

fn samples() -> Vec<Message> {
    let (address, text) = (IpAddr::from([192, 0, 2, 10]), || String::from("wéb"));
    let details = Details {
        checks: [CheckStatus { name: text(), up: Some(false), failures: 2, ..CheckStatus::default() }].into(),
        interfaces: [InterfaceStatus { name: text(), up: true, problem: Some(text().into()) }].into(),
        addresses: 3,
        sections: [(text(), text())].into(),
        drain_left: Some(7),
        drained_from: "fd00::1".parse().ok(),
        udp_blocked: [address].into(),
        other_holders: [OtherHolder::new(address, text())].into(),
        fence: Some(Fence::Guard),
        fence_fallback: Some(Private::new(text())),
        unannounced: [address].into(),
        silent_paths: [SilentPath { node: address, local: address, remote: address }].into(),
        unrouted: [address].into(),
        route_problem: Private::new(text()),
        failed_checks: [FailedCheck { name: text(), passed: 1, down: 2 }].into(),
        claims: [ClaimFailure { address, withheld: true, problem: Failure::private(text()) }].into(),
        timing_misfit: Some(Misfit { stall: true, measured_ms: 40, tolerated_ms: 13 }),
        ..Details::default()
    };
    let end = SocketAddr::new(address, 445);
    let (list, client) =
        (ListId { address, node: address, serial: 7 }, Client::of(&Connection::new(end, end)));
    Vec::from([
        Message::Clients { list, replace: true, opened: [client].into(), closed: [client].into() },
        Message::ClientsOffered { list, digest: 8 },
        Message::ClientsWanted { list },
        Message::ClientsReset { list },
        Message::Details { details: details.into() },
        Message::Lease { misses_udp: true, datagram: [1, 2].into() },
        Message::Command {
            id: 1,
            command: Command::Drain { state: Maintenance::Banned, seconds: Some(9), persists: false },
            expires: 5,
            by: None,
        },
        Message::Command { id: 2, command: Command::MoveHere { address }, expires: 5, by: None },
        Message::Command { id: 3, command: Command::DrainPersistently, expires: 5, by: None },
        Message::CommandResult { id: 2, error: Some(text()) },
        Message::Connections { open: true, connections: [Connection::new(end, end)].into() },
        Message::Repaired { address, from: text(), to: text(), downtime: 5 },
        Message::Serials { serials: [AddressSerial { address, serial: 6 }].into() },
        Message::Tunnel { bytes: [0].into() },
        Message::Copy { run: 3, number: 4, frame: [0].into() },
        Message::Command {
            id: 4,
            command: Command::Undrain { state: Maintenance::Stopped },
            expires: 5,
            by: None,
        },
        Message::Relay { bytes: [5, 6].into() },
    ])
}

/// The frames of `samples`, as release 0.8.0 writes them. The details end early, as they may.
const RELEASED: [&str; 17] = [
    "5354444e42000000091200000000c000020a00c000020a070000000000000001010000000900000000c000020abd01bd\
         01010000000900000000c000020abd01bd01",
    "5354444e270000000a1200000000c000020a00c000020a07000000000000000800000000000000",
    "5354444e1f0000000b1200000000c000020a00c000020a0700000000000000",
    "5354444e1f0000000c1200000000c000020a00c000020a0700000000000000",
    "5354444e17010000010a01000001000000170000000400000077c3a96201000002000000000000000000000001000000\
         120000000400000077c3a96201010400000077c3a96203000000010000000400000077c3a9620400000077c3a9620107\
         000000000000000101fd0000000000000000000000000000010100000000c000020a010000000d00000000c000020a04\
         00000077c3a9620102010400000077c3a9620100000000c000020a010000000f00000000c000020a00c000020a00c000\
         020a0100000000c000020a0400000077c3a962010000000e00000000c000020a010400000077c3a96201000000180000\
         000400000077c3a96201000000000000000200000000000000010900000001280000000d000000",
    "5354444e100000000201020000000102",
    "5354444e20000000030100000000000000010301090000000500000000000000",
    "5354444e1f0000000302000000000000000300c000020a0500000000000000",
    "5354444e1a0000000303000000000000000a0500000000000000",
    "5354444e1a000000040200000000000000010400000077c3a962",
    "5354444e200000000501010000000e00000000c000020abd0100c000020abd01",
    "5354444e260000000600c000020a0400000077c3a9620400000077c3a9620500000000000000",
    "5354444e1e00000028010000000d00000000c000020a0600000000000000",
    "5354444e0e000000070100000000",
    "5354444e1e00000008030000000000000004000000000000000100000000",
    "5354444e1b00000003040000000000000002020500000000000000",
    "5354444e0f00000064020000000506",
];

#[test]
fn messages_have_their_released_bytes() {
    assert_eq!(samples().len(), RELEASED.len());
    for (message, hex) in samples().into_iter().zip(RELEASED) {
        let bytes = hex::decode(hex).unwrap();
        if matches!(message, Message::Details { .. }) {
            // They have grown at the end, which also changes the two lengths before the fields.
            let fields = Frames::HEAD + 5;
            assert_eq!(frame(&message)[fields..bytes.len()], bytes[fields..]);
        } else {
            assert_eq!(frame(&message), bytes, "{message:?}");
        }
        assert_eq!(Message::decode(&bytes), Ok(Some(message)));
    }
}

#[test]
fn a_verdict_report_round_trips_at_every_level() {
    use Level::{Healthy, Maintenance, Outage, Risk, Starting, Unknown};

    for level in [Healthy, Starting, Maintenance, Risk, Unknown, Outage] {
        let report = VerdictReport {
            level,
            kinds: ["lost".into()].into(),
            has_quorum: true,
            goes_last: false,
            owes_outage: true,
            seen_outage: Some(SeenOutage { micros: 7, is_partial: true }),
            stamp: Some(VerdictStamp { version: 9, by: 2, level, kinds: ["paused".into()].into() }),
        };
        let message =
            Message::Details { details: Details { verdict: Some(report), ..Details::default() }.into() };

        assert_eq!(Message::decode(&frame(&message)), Ok(Some(message)));
    }
}

#[test]
fn responders_round_trip() {
    let address = IpAddr::from([192, 0, 2, 10]);
    let responders = Responders {
        holders: [OtherHolder::new(address, "02:00:00:00:00:01".into())].into(),
        proxies: [ArpProxy { mac: "02:00:00:00:00:02".into(), addresses: [address].into() }].into(),
    };
    let details = Details { responders: Some(responders), ..Details::default() };
    let message = Message::Details { details: details.into() };

    assert_eq!(Message::decode(&frame(&message)), Ok(Some(message)));
}

fn failed_drill(address: IpAddr) -> FailedDrill {
    let problem = Failure::decode("exited with status 255");
    FailedDrill { address, unix_micros: -5, stage: DrillStage::Test, problem }
}

#[test]
fn failed_drills_only_follow_the_released_details() {
    let failed_drills = LastList([failed_drill([192, 0, 2, 10].into())].into());
    let [released, grown] = [Details::default(), Details { failed_drills, ..Details::default() }]
        .map(|details| Message::Details { details: details.into() });

    let fields = Frames::HEAD + 5;
    assert!(frame(&grown)[fields..].starts_with(&frame(&released)[fields..]));
    assert_eq!(Message::decode(&frame(&grown)), Ok(Some(grown)));
}

#[test]
fn a_failed_drill_of_every_address_fits_into_a_frame() {
    let drill = failed_drill("2001:db8::10".parse().unwrap());
    let failed_drills = LastList(alloc::vec![drill; standin_leases::lists::SERVED_MAX]);
    let message = Message::Details { details: Details { failed_drills, ..Details::default() }.into() };

    assert!(frame(&message).len() < Frames::CEILING / 10);
}

#[test]
fn the_commands_of_drills_round_trip() {
    let address = IpAddr::from([192, 0, 2, 10]);
    for command in [
        Command::DrillFailed { address, stage: DrillStage::Takeover, problem: Failure::private("refused") },
        Command::DrillPassed { addresses: [address].into(), tested: true },
        Command::ForgetDrills { address: Some(address) },
    ] {
        let message = Message::Command { id: 1, command, expires: 5, by: None };

        assert_eq!(Message::decode(&frame(&message)), Ok(Some(message)));
    }
}

#[test]
fn messages_round_trip_and_may_grow() {
    let addresses = || Vec::from([IpAddr::from([192, 0, 2, 10])]);
    let pins = [Command::Pin { addresses: addresses() }, Command::Unpin { addresses: addresses() }]
        .map(|command| Message::Command { id: 6, command, expires: 5, by: None });
    for message in samples().into_iter().chain(pins) {
        let bytes = frame(&message);
        assert_eq!(Frames::frame_length(&bytes[..Frames::HEAD]), Ok(bytes.len()));
        assert_eq!(Message::decode(&[&bytes[..], &[9, 9]].concat()), Ok(Some(message)));
    }
    assert_eq!(Message::decode(b"STDN\x09\0\0\0\xf0"), Ok(None));
}

#[test]
fn a_stored_timed_drain_only_appends_a_flag_to_the_released_command() {
    let [released, stored] = [false, true].map(|persists| {
        let command = Command::Drain { state: Maintenance::Drained, seconds: Some(9), persists };
        Message::Command { id: 1, command, expires: 5, by: None }
    });
    assert_eq!(frame(&stored)[Frames::HEAD..], [&frame(&released)[Frames::HEAD..], &[1]].concat());
    assert_eq!(Message::decode(&frame(&stored)), Ok(Some(stored)));
}

#[test]
fn an_attribution_only_follows_the_released_command() {
    let drain = |persists| Command::Drain { state: Maintenance::Drained, seconds: Some(9), persists };
    let address = IpAddr::from([192, 0, 2, 10]);
    for command in [drain(false), drain(true), Command::DrainPersistently, Command::MoveHere { address }] {
        let [released, named] = [None, Some(Attribution::new("admin", "né"))].map(|by| Message::Command {
            id: 1,
            command: command.clone(),
            expires: 5,
            by,
        });

        assert!(frame(&named)[Frames::HEAD..].starts_with(&frame(&released)[Frames::HEAD..]));
        assert_eq!(Message::decode(&frame(&named)), Ok(Some(named)));
    }
}

#[test]
fn a_peers_reason_is_cut_to_one_short_line() {
    let details = |by| Message::Details {
        details: Details { orders: Orders { drain: Some(by), ..Orders::default() }, ..Details::default() }
            .into(),
    };
    let text = "a\n".repeat(500);
    let unchecked = Attribution { reason: Private::new(&text), ..Attribution::of_drill("admin") };
    let checked = Attribution { is_drill: true, ..Attribution::new("admin", &text) };

    assert_eq!(Message::decode(&frame(&details(unchecked))), Ok(Some(details(checked))));
}

#[test]
fn details_may_end_before_their_appended_fields() {
    let message = Message::Details { details: Details::default().into() };
    let mut bytes = frame(&message);
    // `responders`, `history`, `verdict`, `keeps_orders`, `orders`,
    // `unknown_verifies`, `doubted_claims`, `endpoint_failure`, `local_routes`, `router_watch`, `recorder_stopped`, `cannot_store`,
    // `version`, `last_stall`, `remarks`, `retries`, `withdrawn`, `cannot_restart`, `readded`, `unplaced` and `lacks_guard`.
    for length in [1, 1, 1, 1, 10, 4, 4, 1, 4, 4, 1, 1, 4, 1, 4, 4, 4, 1, 4, 4, 1] {
        bytes.truncate(bytes.len() - usize::from(length));
        // The lengths of the frame and of the record.
        bytes[4] -= length;
        bytes[Frames::HEAD + 1] -= length;
        assert_eq!(Message::decode(&bytes), Ok(Some(message.clone())));
    }
}

#[test]
fn a_peers_text_has_no_control_characters() {
    let result = |text: &str| Message::CommandResult { id: 1, error: Some(text.into()) };
    assert_eq!(Message::decode(&frame(&result("a\x1b[2J"))), Ok(Some(result("a\u{fffd}[2J"))));
}

proptest! {
    #[test]
    fn a_damaged_frame_is_an_error_or_a_message_that_round_trips(sample in 0..samples().len(), at: usize, byte: u8) {
        let mut bytes = frame(&samples()[sample]);
        let at = at % bytes.len();
        bytes[at] = byte;
        if let Ok(Some(message)) = Message::decode(&bytes) {
            prop_assert_eq!(Message::decode(&frame(&message)), Ok(Some(message)));
        }
    }
}
