//! The Patroni guide, with real Patroni and PostgreSQL on three hosts. A fourth has etcd and a client.

use std::fs;

use super::{Reader, blocks, has_programs, page};

/// What the guide leaves to the reader's own Patroni configuration. `HOST` is the last byte of the host's address.
const REST: &str = "
scope: guide
name: pgHOST
etcd3: { host: '10.0.0.4:2379' }
bootstrap:
  dcs: { ttl: 20, loop_wait: 2, retry_timeout: 8 }
  initdb: [no-sync]
  pg_hba: ['local all all trust', 'host all all 0.0.0.0/0 trust', 'host replication all 0.0.0.0/0 trust']
";
const POSTGRESQL: &str = "postgresql:
  connect_address: 10.0.0.HOST:5432
  data_dir: /run/pg/data
  bin_dir: BIN
  pgpass: /run/pg/pgpass
  authentication: { superuser: { username: postgres }, replication: { username: replicator } }
  basebackup: { checkpoint: fast }
  parameters:
    { unix_socket_directories: /run/pg, shared_buffers: 16MB, dynamic_shared_memory_type: mmap, log_line_prefix: '%n ' }
";

/// Inserts rising numbers through the write address, and prints each that was acknowledged with the time.
const WRITER: &str = r#"
import itertools, os, time, psycopg2
cursor = None
for number in itertools.takewhile(lambda _: not os.path.exists("/run/stop"), itertools.count()):
    try:
        if not cursor:
            connection = psycopg2.connect("host=10.0.0.10 user=postgres target_session_attrs=read-write connect_timeout=2")
            connection.autocommit = True
            cursor = connection.cursor()
        cursor.execute("insert into written values (%s)", [number])
        print(number, time.time(), flush=True)
    except psycopg2.Error:
        cursor = None
    time.sleep(0.02)
open("/run/stopped", "w")
"#;

#[test]
#[ignore = "slow: runs Patroni and PostgreSQL"]
fn slow_patroni() {
    if !has_programs(&["patroni", "patronictl", "etcd", "psql"]) {
        return;
    }
    let Some(mut reader) = Reader::new("guide-pg", 4) else { return };
    let page = page("guides/patroni.md");
    start_patroni(&reader, blocks(&page)[0].1);
    let (setup, switchover) = page.split_once("## 3. Try a switchover").unwrap();
    reader.follow_text(&setup.replace("curl ", "curl --noproxy '*' "));
    reader.wait_until_healthy();
    assert_only_the_operator_can_switch_over(&reader);

    let sql = |statement: &str| format!("psql -h 10.0.0.10 -U postgres -Atc '{statement}'");
    reader.on(3, &sql("create table written (number int)"));
    fs::write(reader.bed.root(3).unwrap().join("run/writer.py"), WRITER).unwrap();
    reader.spawn(3, "writer", "/usr/bin/python3 /run/writer.py");
    (0..3).for_each(|host| reader.spawn(host, "addresses", "env TZ=UTC ip -ts -o monitor address"));
    let writes_continue = "n=$(wc -l </run/writer.log); until [ $(wc -l </run/writer.log) -gt $((n + 20)) ]; do sleep 0.2; done";
    let (_, verification) = setup.split_once("Ask each address").unwrap();
    for (old, new) in [(1, 2), (2, 3), (3, 1), (1, 2), (2, 3)] {
        reader.on(3, writes_continue);
        let names = format!("--leader pg{old} --candidate pg{new}");
        let switchover = switchover.replace("--leader pg1 --candidate pg2", &names);
        reader.follow_text(&switchover.replace("# On 10.0.0.2", &format!("# On 10.0.0.{new}")));
        reader.follow_text(verification);
        wait_for_replicas(&reader, new - 1);
        let promoted = "grep 'ready to accept connections' /run/patroni.log | tail -n 1 | cut -d ' ' -f 1";
        let added = "grep -v Deleted /run/addresses.log | grep -F ' 10.0.0.10/' | tail -n 1 | cut -c 2-27";
        let time = |script: &str| reader.on(new - 1, script).trim().parse::<f64>().unwrap();
        let delay = time(&format!("date -u +%s.%N -d $({added})")) - time(promoted);
        println!("pg{old} to pg{new}: the address was added {delay:.3} s after the promotion");
    }
    reader.on(3, writes_continue);
    reader.wait_until_healthy();

    let log =
        reader.on(3, "touch /run/stop; until [ -e /run/stopped ]; do sleep 0.1; done; cat /run/writer.log");
    let acknowledged: Vec<_> = log.lines().map(|line| line.split_once(' ').unwrap()).collect();
    let stored = reader.on(3, &sql("select number from written"));
    let stored: std::collections::BTreeSet<_> = stored.lines().collect();
    let lost: Vec<_> = acknowledged.iter().filter(|(number, _)| !stored.contains(number)).collect();
    assert!(lost.is_empty(), "acknowledged writes are lost: {lost:?}");
    let times: Vec<f64> = acknowledged.iter().map(|(_, time)| time.parse().unwrap()).collect();
    let gaps: Vec<_> = times.windows(2).map(|pair| pair[1] - pair[0]).filter(|gap| *gap > 0.5).collect();
    println!("{} writes, none lost; the client's gaps: {gaps:.1?} s", times.len());

    for replica in [0, 1] {
        reader.on(replica, "kill $(cat /run/patroni.pid)");
    }
    reader.run("# On 10.0.0.4\npsql -h 10.0.0.11 -U postgres -Atc 'select pg_is_in_recovery()'", Some("f\n"));
    assert_eq!(reader.execute(2, "standin status").status, 1, "a cluster without replicas is degraded");
}

/// A client is refused even with the password. Another user of a member lacks the password, and cannot read it.
fn assert_only_the_operator_can_switch_over(reader: &Reader) {
    let request =
        r#"curl -s --noproxy '*' -o /dev/null -w '%{http_code}' -d '{"leader":"pg1","candidate":"pg2"}'"#;
    assert_eq!(reader.on(3, &format!("{request} -u patroni:PASSWORD 10.0.0.10:8008/switchover")), "403");
    assert_eq!(reader.on(0, &format!("{request} 10.0.0.1:8008/switchover")), "401");
    let read = reader
        .execute(0, "setpriv --reuid nobody --regid nogroup --clear-groups cat /etc/patroni/config.yml");
    assert!(read.err.contains("Permission denied"), "{read:?}");
}

/// Starts the cluster that the guide assumes, with the guide's settings and `pg1` as the primary.
fn start_patroni(reader: &Reader, settings: &str) {
    reader.start_etcd();
    let bin = reader.on(0, "ls -d /usr/lib/postgresql/*/bin | tail -n 1");
    let settings = settings.replace("postgresql:\n", &POSTGRESQL.replace("BIN", bin.trim()));
    let file = settings.replace("restapi:\n", "restapi:\n  connect_address: 10.0.0.HOST:8008\n") + REST;
    for host in 0..3 {
        reader.on(host, "mkdir -p /etc/patroni; install -d -o postgres /run/pg");
        let path = reader.bed.root(host).unwrap().join("etc/patroni/config.yml");
        fs::write(path, file.replace("HOST", &(host + 1).to_string())).unwrap();
        // With its own IPC namespace, so that no shared memory outlives the test.
        let user = "unshare --ipc setpriv --reuid postgres --regid postgres --init-groups env -C /run/pg HOME=/run/pg";
        reader.spawn(host, "patroni", &format!("{user} patroni /etc/patroni/config.yml"));
        reader.on(0, "until curl -fs --noproxy '*' 127.0.0.1:8008/primary; do sleep 0.5; done");
    }
    wait_for_replicas(reader, 0);
}

/// Waits until both replicas stream from the primary, and Patroni has published that.
fn wait_for_replicas(reader: &Reader, primary: usize) {
    let streaming = "psql -h 127.0.0.1 -U postgres -Atc \"select count(*) from pg_stat_replication where state = 'streaming'\"";
    let running = "curl -s --noproxy '*' 127.0.0.1:8008/cluster | grep -o '\"running\"' | wc -l";
    reader.on(primary, &format!("until [ \"$({streaming}) $({running})\" = '2 3' ]; do sleep 1; done"));
}
