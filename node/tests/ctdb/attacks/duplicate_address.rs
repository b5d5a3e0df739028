//! Outside of test mode: an address that another host has already, and scripts that remove it.

use standin_testbed::Namespace;
use standin_testbed::test_network::{in_namespace, ip, shown, wait_until};

use super::test_daemon::TestDir;

/// A host at the other end of the cable, with an address.
fn neighbour(address: &str) -> Namespace {
    let neighbour = Namespace::new();
    ip(&format!("link set right netns {}", neighbour.path()));
    neighbour.inside(|| {
        ip("link set right address 02:00:00:00:09:09 up");
        ip(&format!("addr add {address} dev right"));
    });
    neighbour
}

#[test]
fn log_names_the_host_that_already_has_our_address() {
    in_namespace(|| {
        let dir = TestDir::for_real("10.0.0.9/24 left\n");
        let neighbour = neighbour("10.0.0.9/24");
        let daemon = dir.start();
        wait_until("it takes the address", || shown("left") == ["10.0.0.9/24"]);
        let warned = || dir.log().matches("ANOTHER HOST ANSWERS").count();
        wait_until("a warning", || warned() > 0);
        let log = dir.log();
        let line = log.lines().find(|line| line.contains("ANOTHER HOST ANSWERS")).unwrap();
        for word in ["WARN", "10.0.0.9", "02:00:00:00:09:09", "left"] {
            assert!(line.contains(word), "{line}");
        }
        // The neighbour goes on answering, which is no more news.
        neighbour.inside(|| ip("link set right down"));
        neighbour.inside(|| ip("link set right up"));
        neighbour.inside(|| ip("addr del 10.0.0.9/24 dev right"));
        std::thread::sleep(std::time::Duration::from_millis(500));
        assert_eq!(warned(), 1, "{log}");
        daemon.still_serves();
    });
}

#[test]
fn an_address_that_a_script_takes_away_again_is_put_back() {
    in_namespace(|| {
        let dir = TestDir::for_real("10.0.0.9/24 left\n");
        let mark = dir.base().join("lied");
        let body = format!(
            "[ $1 = takeip ] && [ ! -e {0} ] || exit 0\n\
             (sleep 0.5; ip addr del 10.0.0.9/24 dev left; touch {0}) > /dev/null 2>&1 &",
            mark.display()
        );
        dir.script("events/legacy/00.test.script", &body);
        let daemon = dir.start();
        wait_until("the script has lied", || mark.exists());
        wait_until("the address is there all the same", || shown("left") == ["10.0.0.9/24"]);
        assert!(!dir.log().contains("ANOTHER HOST"), "{}", dir.log());
        daemon.still_serves();
    });
}
