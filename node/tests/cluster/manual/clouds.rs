//! The guides on clouds and on AWS, and the script for AWS. A fourth host runs the mock moto, behind a proxy that injects faults.
//! No host has a route to anything else.

use std::fs;
use std::thread::sleep;
use std::time::Duration;

use super::{Reader, blocks, has_programs, page};
use crate::LIMIT;
use crate::common::bed::{assert_unless_stalled, wait};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../xtask/package/claim-aws");
const PROXY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/manual/aws_proxy.py");

/// What each host has in `/etc/standin/aws` beyond the guide's lines.
const MOCK_ONLY: &str = "AWS_ENDPOINT_URL=http://10.0.0.4:8000\nAWS_EC2_METADATA_DISABLED=true\n\
    AWS_ACCESS_KEY_ID=dummy\nAWS_SECRET_ACCESS_KEY=dummy\nAWS_CONFIG_FILE=/dev/null\nAWS_SHARED_CREDENTIALS_FILE=/dev/null\n";

const ROUTED: &str = "198.51.100.10";
const ELASTIC: &str = "203.0.113.10";

#[test]
#[ignore = "slow: each call of aws takes a second"]
fn slow_a_route_on_aws_survives_a_refusal_throttling_and_a_late_call() {
    let Some(mut aws) = Aws::new("guide-aws") else { return };
    aws.fault(0, "read-only");
    aws.follow("## A private address", "## An elastic IP");
    aws.prints(2, "standin addresses", &format!("{ROUTED}  1 (10.0.0.2) …claim verified"));
    aws.assert_routes_to(1);
    aws.prints(0, "journalctl", "…(UnauthorizedOperation) when calling the ReplaceRoute operation…");

    aws.fault(1, "RequestLimitExceeded");
    aws.prints(2, "standin addresses", &format!("{ROUTED}  1 (10.0.0.2) …(RequestLimitExceeded)…"));
    aws.assert_routes_to(1);
    aws.fault(1, "");
    aws.prints(2, "standin status", "Cluster healthy.");

    aws.late_call(2, Duration::ZERO);
}

#[test]
#[ignore = "slow: measures how soon late calls are corrected"]
fn slow_late_calls_on_aws_are_corrected() {
    let Some(mut aws) = Aws::new("aws-late") else { return };
    aws.follow("## A private address", "## An elastic IP");
    let mut times = Vec::new();
    for delay in [0, 2_300, 7_600, 19_900, 50_200] {
        let host = (aws.route_target().unwrap() + 1) % 3;
        times.push(aws.late_call(host, Duration::from_millis(delay)));
    }
    println!("late calls 0, 2, 8, 20 and 50 s after a move were corrected in {times:.1?} s");
}

#[test]
#[ignore = "slow: each call of aws takes a second"]
fn slow_an_elastic_ip_on_aws() {
    let Some(mut aws) = Aws::new("guide-eip") else { return };
    aws.follow("## A private address", "## An elastic IP");
    aws.follow("## An elastic IP", "## Several elastic IPs");
    aws.prints(0, "standin addresses", &format!("{ELASTIC} …claim verified"));
    let old = aws.elastic_ip_target().unwrap();

    // As AWS delivers it: to the host's private address.
    aws.reader.spawn(old, "web", "python3 -m http.server 443");
    let request = format!("curl -s -m 1 --noproxy '*' -o /dev/null 10.0.0.{}:443", old + 1);
    aws.reader.on(3, &format!("until {request}; do sleep 0.2; done"));
    aws.reader.on(old, "kill -9 $(cat /run/standin.pid)");
    let has_moved = || aws.elastic_ip_target().is_some_and(|new| new != old);
    wait(LIMIT, has_moved, || aws.calls());
    assert!(!aws.reader.execute(3, &request).ok(), "the former holder still answers");
}

#[test]
#[ignore = "slow: each call of aws takes a second"]
fn slow_the_aws_script_keeps_the_contract() {
    let Some(aws) = Aws::new("aws-script") else { return };
    let run = |host: usize, address: &str, arguments: &str, status: i32, text: &str| {
        let output = aws.reader.execute(host, &format!("STANDIN_ADDRESS={address} {SCRIPT} {arguments}"));
        let last = output.err.lines().last().unwrap_or_default();
        assert!(output.status == status && last.contains(text), "host {host}: {arguments}: {output:?}");
    };
    let second = aws.create(&format!("CreateRouteTable&VpcId={}", aws.vpc), "routeTableId");
    let both = format!("route {} {second}", aws.table);
    for (address, route) in
        [(ROUTED, &both), ("2001:db8::10", &both), (ROUTED, &format!("route 0.0.0.0/0 {second}"))]
    {
        run(0, address, &format!("{route} verify"), 1, "to no interface");
        run(0, address, &format!("{route} take"), 0, "");
        run(1, address, &format!("{route} take"), 0, "");
        run(0, address, &format!("{route} release"), 0, "");
        run(0, address, &format!("{route} verify"), 1, &aws.interfaces[1]);
        run(1, address, &format!("{route} verify"), 0, "");
    }
    run(0, ROUTED, &format!("route {second} take"), 0, "");
    run(1, ROUTED, &format!("{both} verify"), 1, &second);

    for (given, canonical) in
        [("192.0.2.77/26", "192.0.2.64/26"), ("2001:0DB8:0:1:0::5/64", "2001:db8:0:1::/64")]
    {
        run(0, ROUTED, &format!("route {given} {second} take"), 0, "");
        run(0, ROUTED, &format!("route {canonical} {second} verify"), 0, "");
    }
    run(0, ROUTED, &format!("route 192.0.2/24 {second} take"), 64, "not a valid destination");
    aws.check_source(&aws.interfaces[2], true);
    run(2, ROUTED, &format!("{both} take"), 1, "source/destination check");

    let elastic = |host, action: &str, status, text: &str| {
        run(host, ELASTIC, &format!("elastic-ip {} {action}", aws.allocation), status, text);
    };
    elastic(0, "verify", 1, "with nothing");
    elastic(0, "take", 0, "");
    elastic(1, "take", 0, "");
    elastic(0, "release", 0, "");
    elastic(0, "verify", 1, &aws.interfaces[1]);
    elastic(1, "verify", 0, "");
    let other = aws.create("AllocateAddress&Domain=vpc", "allocationId");
    run(1, ELASTIC, &format!("elastic-ip {other} take"), 1, &format!("would evict the elastic IP {ELASTIC}"));
    aws.reader.on(0, &format!("echo NETWORK_INTERFACE={} >>/etc/standin/aws", aws.interfaces[1]));
    for action in ["take", "verify", "release"] {
        elastic(0, action, 1, "is not on this host");
    }
    for action in ["take", "verify"] {
        run(0, ROUTED, &format!("route {} {action}", aws.table), 1, "is not on this host");
    }
    aws.reader.on(0, "sed -i '$d' /etc/standin/aws");
    // Another host takes it between the lookup and the change of a release.
    aws.fault(1, "hold");
    std::thread::scope(|scope| {
        scope.spawn(|| elastic(1, "release", 0, ""));
        wait(LIMIT, || aws.calls().contains("DisassociateAddress held"), || aws.calls());
        elastic(2, "take", 0, "");
        aws.fault(1, "");
    });
    assert_eq!(aws.elastic_ip_target(), Some(2));
    elastic(2, "release", 0, "");
    assert_eq!(aws.elastic_ip_target(), None);

    for (fault, take, text) in [
        ("UnauthorizedOperation", 1, "UnauthorizedOperation"),
        ("RequestLimitExceeded", 75, "RequestLimitExceeded"),
        ("InternalError", 75, "InternalError"),
        ("drop", 75, "Connection was closed"),
    ] {
        aws.fault(0, fault);
        elastic(0, "take", take, text);
        elastic(0, "verify", 75, text);
    }
    run(1, ELASTIC, "elastic-ip eipalloc-0missing take", 1, "InvalidAllocationID.NotFound");
    run(1, ROUTED, "route rtb-0missing verify", 1, "InvalidRouteTableID.NotFound");
    run(1, ROUTED, "route eipalloc-0wrong take", 64, "unexpected argument eipalloc-0wrong");
    aws.reader.on(1, "sed -i /ACCESS_KEY/d /etc/standin/aws");
    elastic(1, "take", 1, "credentials");
    aws.reader.on(1, "sed -i /NETWORK_INTERFACE/d /etc/standin/aws");
    elastic(1, "take", 1, "expected NETWORK_INTERFACE=");
}

#[test]
fn the_aws_script_refuses_settings_that_another_user_can_write() {
    let Some(reader) = Reader::new("guide-settings", 1) else { return };
    for (change, action, status, remedy) in [
        ("chmod 664", "take", 1, "chmod go-w"),
        ("chmod 646", "verify", 75, "chmod go-w"),
        ("chown 1", "take", 1, "chown root"),
    ] {
        reader.on(0, &format!("cd /etc/standin; rm -f aws; echo 'exit 9' >aws; {change} aws"));
        let output = reader.execute(0, &format!("{SCRIPT} elastic-ip eipalloc-1 {action}"));
        assert!(output.status == status && output.err.contains(remedy), "{change}: {output:?}");
    }

    let output = reader.execute(0, &format!("chown 0 /etc/standin/aws; {SCRIPT} elastic-ip eipalloc-1 take"));
    assert_eq!(output.status, 9, "{output:?}");
}

#[test]
fn the_aws_script_reads_errors_whatever_their_configured_format() {
    let Some(reader) = Reader::new("aws-format", 1) else { return };
    // Like version 2 of the tool, whose variable overrides `cli_error_format = json`.
    let tool = r#"case ${AWS_CLI_ERROR_FORMAT-json} in
        legacy) echo 'An error occurred (AuthFailure) when calling the operation: no' ;;
        *) printf '{\n    "Code": "AuthFailure"\n}\n' ;;
    esac >&2; exit 254"#;
    reader.substitute("aws", tool);

    for setting in ["", "AWS_CLI_ERROR_FORMAT=yaml"] {
        reader.on(0, &format!("umask 077; echo NETWORK_INTERFACE=eni-1 {setting} >/etc/standin/aws"));
        let output = reader.execute(0, &format!("{SCRIPT} elastic-ip eipalloc-1 take"));
        assert!(output.status == 1 && output.err.contains("(AuthFailure)"), "{setting}: {output:?}");
    }
}

#[test]
fn the_script_for_another_cloud_keeps_the_contract() {
    let Some(reader) = Reader::new("guide-cloud", 1) else { return };
    let page = page("guides/clouds.md");
    reader.substitute("claim", blocks(&page).iter().find(|block| block.0 == "bash").unwrap().1);
    reader.on(0, "echo one >/etc/standin/server-id");
    for (tool, statuses) in [
        ("echo one", [0, 0, 0]),
        ("echo two", [0, 1, 0]),
        ("echo forbidden >&2; exit 1", [1, 75, 0]),
        ("echo too many requests >&2; exit 1", [75, 75, 0]),
    ] {
        reader.substitute("mycloud", tool);
        let status = |action| reader.execute(0, &format!("claim {action}")).status;
        assert_eq!(["take", "verify", "release"].map(status), statuses, "{tool}");
    }
}

/// Three instances, and what they have in the mock.
struct Aws {
    reader: Reader,
    /// Where the hosts have `claim-aws`.
    script: String,
    vpc: String,
    table: String,
    allocation: String,
    interfaces: Vec<String>,
}

impl Aws {
    fn new(name: &str) -> Option<Self> {
        let reader = has_programs(&["aws", "moto_server"]).then(|| Reader::new(name, 4))??;
        reader.share_key();
        reader.spawn(3, "moto", "env AWS_EC2_METADATA_DISABLED=true MOTO_EC2_LOAD_DEFAULT_AMIS=false moto_server -H 127.0.0.1 -p 5000");
        reader.spawn(3, "proxy", &format!("python3 {PROXY}"));
        let listens = || reader.on(3, "ss -Hltn").lines().count() == 2;
        wait(LIMIT, listens, || reader.on(3, "cat /run/*.log"));
        let script = reader.bed.install_script("claim-aws").unwrap();
        let [vpc, table, allocation] = Default::default();
        let mut aws = Self { reader, script, vpc, table, allocation, interfaces: Vec::new() };
        aws.vpc = aws.create("CreateVpc&CidrBlock=10.0.0.0/16", "vpcId");
        aws.table = aws.create(&format!("CreateRouteTable&VpcId={}", aws.vpc), "routeTableId");
        aws.allocation = aws.create(&format!("AllocateAddress&Domain=vpc&Address={ELASTIC}"), "allocationId");
        let subnet = aws.create(&format!("CreateSubnet&VpcId={}&CidrBlock=10.0.0.0/24", aws.vpc), "subnetId");
        let page = page("guides/clouds-aws.md");
        let settings = blocks(&page).into_iter().find(|block| block.0 == "ini").unwrap().1;
        for host in 0..3 {
            let interface =
                aws.create(&format!("CreateNetworkInterface&SubnetId={subnet}"), "networkInterfaceId");
            let mac = aws
                .create(&format!("DescribeNetworkInterfaces&NetworkInterfaceId.1={interface}"), "macAddress");
            aws.reader.on(host, &format!("ip link add eni address {mac} type veth peer name eni-peer"));
            aws.check_source(&interface, false);
            let file = aws.reader.bed.root(host).unwrap().join("etc/standin/aws");
            fs::write(file, settings.replace("eni-0example", &interface) + MOCK_ONLY).unwrap();
            aws.interfaces.push(interface);
        }
        Some(aws)
    }

    fn check_source(&self, interface: &str, is_on: bool) {
        let action = "ModifyNetworkInterfaceAttribute";
        self.call(&format!("{action}&NetworkInterfaceId={interface}&SourceDestCheck.Value={is_on}"));
    }

    /// Follows a part of the guide, with the mock's IDs.
    fn follow(&mut self, from: &str, to: &str) {
        let page = page("guides/clouds-aws.md").replace("/usr/lib/standin/claim-aws", &self.script);
        let page = page.replace("rtb-0example", &self.table).replace("eipalloc-0example", &self.allocation);
        self.reader.follow_text(page.split_once(from).unwrap().1.split_once(to).unwrap().0);
    }

    /// Has a host lose its lease while its `take` is on the way, and delivers that call `delay` after another host has
    /// been verified. Returns the seconds until the route was right again.
    fn late_call(&self, host: usize, delay: Duration) -> f64 {
        let (address, other) = (format!("10.0.0.{}", host + 1), (host + 1) % 3);
        let seen = self.calls().len();
        let calls = || self.calls().split_off(seen);
        self.fault(host, "hold");
        self.reader.spawn(other, "move", &format!("standin move {ROUTED} {address}"));
        wait(LIMIT, || calls().contains("ReplaceRoute held"), calls);
        self.reader.on(host, "kill -STOP $(cat /run/standin.pid)");
        let served = format!(
            "until standin addresses | grep -v -F {address} | grep 'claim verified'; do sleep 0.3; done"
        );
        self.reader.on(other, &served);
        let holder = self.route_target().unwrap();
        sleep(delay);

        self.fault(host, "");
        let correction = || {
            let calls = calls();
            let mut changes = calls.lines().filter_map(|line| line.split_once(" ReplaceRoute 200 "));
            let late: f64 = changes.find(|(from, _)| *from == address)?.1.parse().unwrap();
            Some(changes.next()?.1.parse::<f64>().unwrap() - late)
        };
        wait(LIMIT, || correction().is_some(), calls);
        self.assert_routes_to(holder);
        self.reader.on(host, "kill -CONT $(cat /run/standin.pid)");
        self.prints(other, "standin status", "Cluster healthy.");
        correction().unwrap()
    }

    fn prints(&self, host: usize, command: &str, expected: &str) {
        self.reader.run(&format!("# On 10.0.0.{}\n{command}", host + 1), Some(expected));
    }

    fn fault(&self, host: usize, fault: &str) {
        self.reader.on(
            3,
            &format!(
                "echo {fault} >/run/shared/new; mv /run/shared/new /run/shared/fault-10.0.0.{}",
                host + 1
            ),
        );
    }

    /// The proxy's log.
    fn calls(&self) -> String {
        fs::read_to_string(self.reader.bed.root(3).unwrap().join("run/proxy.log")).unwrap()
    }

    #[track_caller]
    fn assert_routes_to(&self, host: usize) {
        assert_unless_stalled(&self.reader.bed, self.route_target() == Some(host), &self.calls());
    }

    fn route_target(&self) -> Option<usize> {
        self.host_in(&self.call(&format!("DescribeRouteTables&RouteTableId.1={}", self.table)))
    }

    fn elastic_ip_target(&self) -> Option<usize> {
        self.host_in(&self.call("DescribeAddresses"))
    }

    fn host_in(&self, answer: &str) -> Option<usize> {
        self.interfaces.iter().position(|interface| answer.contains(interface))
    }

    fn create(&self, action: &str, id: &str) -> String {
        let answer = self.call(action);
        let value = answer.split(&format!("<{id}>")).nth(1).and_then(|rest| rest.split('<').next());
        value.unwrap_or_else(|| panic!("{action}: {answer}")).into()
    }

    /// Calls the mock directly, which takes less time than `aws` needs to start.
    fn call(&self, action: &str) -> String {
        let curl = "curl -sS --noproxy '*' --aws-sigv4 aws:amz:us-east-1:ec2 --user dummy:dummy http://127.0.0.1:5000/";
        self.reader.on(3, &format!("{curl} -d 'Action={action}&Version=2016-11-15'"))
    }
}
