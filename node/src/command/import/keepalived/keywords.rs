//! Every keyword of keepalived up to [`NEWEST`] but those of its load balancer: what it opens, or what to do without it.

use super::super::notes::Kind;
use super::remainder::STATIC;

/// The last release of keepalived whose keywords are listed here.
pub(super) const NEWEST: &str = "2.4.3";

/// Which braces a line stands in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Section {
    /// In none.
    Top,
    Globals,
    Script,
    Process,
    File,
    Group,
    Instance,
    /// `authentication` or `auth_hmac`.
    Secrets,
    /// Each line is a value of its own.
    List,
    /// Any keyword is accepted, and may have a block.
    Unchecked,
    /// Nothing of it is read.
    Skipped,
}

/// What a keyword does to an import.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Meaning {
    /// The keyword is read with its line.
    Line,
    /// The same for a keyword that needs no value.
    Flag,
    /// The keyword has a block, which is read.
    Block(Section),
    /// The keyword has no counterpart, and a block or none.
    Without(Kind, &'static str, Option<Section>),
    /// The same for a keyword that means nothing to Standin. Its note would tell the reader of the new file nothing.
    Irrelevant(&'static str, Option<Section>),
}

use Meaning::{Block, Flag, Irrelevant, Line, Without};

/// Keywords that are treated alike.
type Row = (&'static [&'static str], Meaning);

const fn needless(why: &'static str) -> Meaning {
    Irrelevant(why, None)
}

const fn instead(what: &'static str) -> Meaning {
    Without(Kind::Missing, what, None)
}

const fn minor(what: &'static str) -> Meaning {
    Without(Kind::Minor, what, None)
}

const AUTHENTICATION: &str = "VRRP's secrets: the cluster key in `key-file` authenticates the nodes";

const VRRP: Meaning = needless("VRRP settings: Standin uses a different protocol");
const ANNOUNCED: &str =
    "addresses are announced when they are acquired, and repeatedly while a host has them";
const BFD: &str = "a failed node is detected within half a second without BFD";
const TRACK_BFD: Meaning = Without(
    Kind::Missing,
    "`track_bfd`: Standin detects failed nodes without BFD; if the session watches a router, add a [[check]] for that",
    Some(Section::List),
);
const DELETED: Meaning =
    minor("`notify_deleted`: when a reload removes an address, its holder's scripts get BACKUP");
const PROCESSES: Meaning = needless("settings of keepalived's own processes");
const FIREWALL: Meaning = needless("settings of the packet filter that keepalived uses for VRRP");
const SNMP: Meaning = instead(
    "there is no SNMP and no D-Bus: `standin status --json` and `standin watch --json` provide the same \
        information",
);
const FIFO: Meaning = instead(
    "no events are written to a FIFO: `standin watch --json` prints them, and [commands] are run for them",
);
const BALANCER: &str = "settings of the load balancer, which stays with keepalived";
pub(super) const VIRTUAL_MAC: &str = "addresses have the MAC address of their host's interface, and gratuitous ARP or \
    neighbour advertisements announce a change. Standin has no virtual MAC address, because any frame that a former holder \
    sent from it would make the switch direct the traffic back there";

const TOP: &[Row] = &[
    (&["global_defs"], Block(Section::Globals)),
    (&["vrrp_script"], Block(Section::Script)),
    (&["vrrp_track_process"], Block(Section::Process)),
    (&["vrrp_track_file", "track_file"], Block(Section::File)),
    (&["vrrp_sync_group"], Block(Section::Group)),
    (&["vrrp_instance"], Block(Section::Instance)),
    (&["virtual_server"], Block(Section::Unchecked)),
    (&["virtual_server_group", "SSL"], Irrelevant(BALANCER, Some(Section::Skipped))),
    (&STATIC, Block(Section::Unchecked)),
    (&["bfd_instance"], Irrelevant(BFD, Some(Section::Skipped))),
    (
        &["garp_group"],
        Without(
            Kind::Missing,
            "`garp_group`: set `announcement-rate` to one divided by its interval; that applies to all interfaces",
            Some(Section::Skipped),
        ),
    ),
    (
        &["interface_up_down_delays"],
        Without(
            Kind::Minor,
            "a host is eligible again immediately, but addresses fail back only once it has been healthy for \
             `return-home-after`",
            Some(Section::Skipped),
        ),
    ),
    (
        &["track_group", "linkbeat_interfaces"],
        Irrelevant("the kernel reports when a link or an address disappears", Some(Section::Skipped)),
    ),
    (
        &["net_namespace"],
        instead(
            "`net_namespace`: start the daemon in that namespace: `ip netns exec NAME standind --config`",
        ),
    ),
    (
        &[
            "net_namespace_ipvs",
            "namespace_with_ipsets",
            "instance",
            "use_pid_dir",
            "linkbeat_use_polling",
            "child_wait_time",
        ],
        PROCESSES,
    ),
];

const GLOBALS: &[Row] = &[
    (&["script_user", "startup_script"], Line),
    (&["default_interface", "vrrp_down_timer_adverts", "vrrp_garp_interval", "vrrp_gna_interval"], Line),
    (
        &["vrrp_startup_delay"],
        instead("`vrrp_startup_delay`: set ExecStartPre=/bin/sleep SECONDS in `systemctl edit standin`"),
    ),
    (
        &["vrrp_delay_after_boot"],
        instead(
            "`vrrp_delay_after_boot`: Standin starts as soon as the network is up. To keep the delay, set ExecStartPre=/bin/sleep \
             SECONDS in `systemctl edit standin`; that delays restarts too",
        ),
    ),
    (&["lvs_sync_daemon"], Flag),
    (&["vrrp_strict"], Flag),
    (&["enable_script_security"], Flag),
    (
        &["shutdown_script"],
        instead("`shutdown_script`: have systemd run it: ExecStopPost= in `systemctl edit standin`"),
    ),
    (&["notification_email"], Block(Section::List)),
    (&["smtp_server", "smtp_alert", "smtp_alert_vrrp"], Flag),
    (
        &[
            "notification_email_from",
            "smtp_helo_name",
            "smtp_connect_timeout",
            "smtp_alert_checker",
            "no_email_faults",
            "no_checker_emails",
        ],
        needless("mail settings"),
    ),
    (
        &[
            "snmp_socket",
            "snmp_vs_stats_update_interval",
            "snmp_rs_stats_update_interval",
            "dbus_service_name",
            "dbus_no_interface_name",
        ],
        needless("settings of SNMP and D-Bus, which other keywords enable"),
    ),
    (
        &[
            "enable_snmp_keepalived",
            "enable_snmp_vrrp",
            "enable_snmp_checker",
            "enable_snmp_rfc",
            "enable_snmp_rfcv2",
            "enable_snmp_rfcv3",
            "enable_traps",
            "enable_dbus",
        ],
        SNMP,
    ),
    (
        &[
            "notify_fifo",
            "notify_fifo_script",
            "vrrp_notify_fifo",
            "vrrp_notify_fifo_script",
            "fifo_write_vrrp_states_on_reload",
            "vrrp_notify_priority_changes",
        ],
        FIFO,
    ),
    (
        &[
            "vrrp_garp_master_delay",
            "vrrp_garp_master_repeat",
            "vrrp_garp_lower_prio_delay",
            "vrrp_garp_lower_prio_repeat",
            "vrrp_garp_master_refresh",
            "vrrp_garp_master_refresh_repeat",
            "vrrp_min_garp",
            "vrrp_garp_extra_if",
            "vrrp_vmac_garp_intvl",
        ],
        needless(ANNOUNCED),
    ),
    (
        &[
            "router_id",
            "lvs_id",
            "v3_checksum_as_v2",
            "vrrp_mcast_group4",
            "vrrp_mcast_group6",
            "vrrp_lower_prio_no_advert",
            "vrrp_higher_prio_send_advert",
            "vrrp_version",
            "vrrp_check_unicast_src",
            "vrrp_skip_check_adv_addr",
            "log_unknown_vrids",
            "vrrp_owner_ignore_adverts",
            "vmac_prefix",
            "vmac_addr_prefix",
        ],
        VRRP,
    ),
    (
        &[
            "nftables",
            "nftables_priority",
            "nftables_counters",
            "nftables_ifindex",
            "vrrp_iptables",
            "vrrp_ipsets",
            "disable_local_igmp",
        ],
        FIREWALL,
    ),
    (
        &[
            "lvs_timeouts",
            "lvs_flush",
            "lvs_flush_on_stop",
            "lvs_flush_onstop",
            "lvs_notify_fifo",
            "lvs_notify_fifo_script",
            "checker_log_all_failures",
            "rs_init_notifies",
            "nftables_ipvs",
            "nftables_ipvs_priority",
            "nftables_ipvs_start_fwmark",
        ],
        needless(BALANCER),
    ),
    (
        &[
            "tmp_config_directory",
            "config_save_dir",
            "process_names",
            "process_name",
            "vrrp_process_name",
            "checker_process_name",
            "bfd_process_name",
            "startup_script_timeout",
            "shutdown_script_timeout",
            "max_auto_priority",
            "min_auto_priority_delay",
            "vrrp_priority",
            "checker_priority",
            "bfd_priority",
            "vrrp_no_swap",
            "checker_no_swap",
            "bfd_no_swap",
            "vrrp_cpu_affinity",
            "checker_cpu_affinity",
            "bfd_cpu_affinity",
            "vrrp_rt_priority",
            "checker_rt_priority",
            "bfd_rt_priority",
            "vrrp_rlimit_rttime",
            "checker_rlimit_rttime",
            "bfd_rlimit_rttime",
            "dynamic_interfaces",
            "vrrp_netlink_cmd_rcv_bufs",
            "vrrp_netlink_cmd_rcv_bufs_force",
            "vrrp_netlink_monitor_rcv_bufs",
            "vrrp_netlink_monitor_rcv_bufs_force",
            "lvs_netlink_cmd_rcv_bufs",
            "lvs_netlink_cmd_rcv_bufs_force",
            "lvs_netlink_monitor_rcv_bufs",
            "lvs_netlink_monitor_rcv_bufs_force",
            "process_monitor_rcv_bufs",
            "process_monitor_rcv_bufs_force",
            "vrrp_rx_bufs_policy",
            "vrrp_rx_bufs_multiplier",
            "umask",
            "random_seed",
            "reload_check_config",
            "include_check",
            "reload_time_file",
            "reload_repeat",
            "reload_file",
            "data_use_instance",
            "lvs_process_name",
            "vrrp_rlimit_rtime",
            "checker_rlimit_rtime",
            "bfd_rlimit_rtime",
            "use_symlink_paths",
            "set_supplementary_groups",
            "json_version",
            "state_file_location",
            "stats_file_location",
            "json_file_location",
            "state_dump_file",
            "stats_dump_file",
            "json_dump_file",
            "iproute_usr_dir",
            "iproute_etc_dir",
        ],
        PROCESSES,
    ),
];

const SCRIPT: &[Row] = &[
    (&["script", "interval", "timeout", "weight", "rise", "fall", "user"], Line),
    (
        &["init_fail"],
        Without(
            Kind::Needless,
            "`init_fail`: when the daemon starts, a check's first run decides, whatever `rise` is",
            None,
        ),
    ),
];

const PROCESS: &[Row] = &[
    (&["process", "weight", "quorum", "quorum_max", "terminate_delay", "fork_delay", "delay"], Line),
    (&["param_match", "full_command"], Flag),
];

const FILE: &[Row] = &[(&["file", "weight"], Line), (&["init_file"], Flag)];

const GROUP: &[Row] = &[
    (&["group", "track_interface", "track_script", "track_file", "track_process"], Block(Section::List)),
    (&["track_bfd"], TRACK_BFD),
    (&["notify_master", "notify_backup", "notify_fault", "notify_stop", "notify"], Line),
    (&["notify_deleted"], DELETED),
    (&["notify_priority_changes"], FIFO),
    (&["smtp_alert"], Flag),
    (&["global_tracking", "sync_group_tracking_weight"], Flag),
];

const INSTANCE: &[Row] = &[
    (
        &[
            "state",
            "interface",
            "virtual_router_id",
            "priority",
            "mcast_src_ip",
            "unicast_src_ip",
            "preempt_delay",
            "notify_master",
            "notify_backup",
            "notify_fault",
            "notify_stop",
            "notify",
        ],
        Line,
    ),
    (
        &[
            "track_interface",
            "track_script",
            "track_file",
            "track_process",
            "unicast_peer",
            "virtual_ipaddress",
            "virtual_ipaddress_excluded",
            "virtual_routes",
            "virtual_rules",
        ],
        Block(Section::List),
    ),
    (&["track_bfd"], TRACK_BFD),
    (&["authentication", "auth_hmac"], Without(Kind::Needless, AUTHENTICATION, Some(Section::Secrets))),
    (&["use_vmac", "use_vmac_addr", "use_ipvlan"], Without(Kind::Minor, VIRTUAL_MAC, None)),
    (
        &["no_accept"],
        instead(
            "`no_accept`: packets to the address itself are accepted here: drop them in the host's firewall",
        ),
    ),
    (&["strict_mode"], Flag),
    (&["vrf"], instead("`vrf`: name the VRF's interface as the address's `interface`")),
    (&["nopreempt", "preempt", "dont_track_primary"], Flag),
    (&["notify_deleted"], DELETED),
    (
        &["notify_master_rx_lower_pri"],
        instead(
            "`notify_master_rx_lower_pri`: no hook is run when a split brain ends; alert on the problem `other_holder` instead",
        ),
    ),
    (&["notify_priority_changes"], FIFO),
    (&["smtp_alert"], Flag),
    (&["lvs_sync_daemon_interface"], Flag),
    (
        &[
            "garp_master_delay",
            "garp_master_repeat",
            "garp_lower_prio_delay",
            "garp_lower_prio_repeat",
            "garp_master_refresh",
            "garp_master_refresh_repeat",
            "garp_extra_if",
            "vmac_garp_intvl",
        ],
        needless(ANNOUNCED),
    ),
    (
        &[
            "vmac_xmit_base",
            "native_ipv6",
            "mcast_dst_ip",
            "track_src_ip",
            "version",
            "check_unicast_src",
            "unicast_fault_no_peer",
            "unicast_ttl",
            "old_unicast_checksum",
            "v3_checksum_as_v2",
            "lower_prio_no_advert",
            "higher_prio_send_advert",
            "accept",
            "skip_check_adv_addr",
            "debug",
            "kernel_rx_buf_size",
            "linkbeat_use_polling",
            "promote_secondaries",
            "no_virtual_ipaddress",
            "owner_ignore_adverts",
            "timer_expired_backup",
            "thread_timer_expired",
        ],
        VRRP,
    ),
    (&["advert_int", "down_timer_adverts"], Line),
];

const SECRETS: &[Row] =
    &[(&["auth_type", "auth_pass", "key", "active_key", "anti_replay", "time_window", "mode"], Flag)];

impl Section {
    /// Whether keepalived has this keyword in any block.
    pub(super) fn any_has(keyword: &str) -> bool {
        let all = [
            Self::Top,
            Self::Globals,
            Self::Script,
            Self::Process,
            Self::File,
            Self::Group,
            Self::Instance,
            Self::Secrets,
        ];
        all.iter().any(|section| section.meaning(keyword).is_some())
    }

    const fn rows(self) -> &'static [Row] {
        match self {
            Self::Top => TOP,
            Self::Globals => GLOBALS,
            Self::Script => SCRIPT,
            Self::Process => PROCESS,
            Self::File => FILE,
            Self::Group => GROUP,
            Self::Instance => INSTANCE,
            Self::Secrets => SECRETS,
            Self::List | Self::Unchecked | Self::Skipped => &[],
        }
    }

    /// What a keyword means here; none if there is no such.
    pub(super) fn meaning(self, keyword: &str) -> Option<Meaning> {
        self.rows().iter().find(|(names, _)| names.contains(&keyword)).map(|(_, meaning)| *meaning)
    }

    /// Its keywords.
    pub(super) fn names(self) -> impl Iterator<Item = &'static str> {
        self.rows().iter().flat_map(|(names, _)| names.iter().copied())
    }
}
