---
argument_specs:
  main:
    short_description: Install, configure and upgrade a Standin cluster
    options:
      standin_package:
        description: The path of a .deb or .rpm file on the controller. If empty, Standin must be installed already.
        type: str
        default: ""
      standin_config:
        description:
          - The content of standin.toml, with the same names and structure. An option that is null is left out.
          - C(nodes) defaults to the hosts of I(standin_group), and C(key-file) to /etc/standin/key.
        type: dict
        default: {}
      standin_group:
        description: The inventory group that has all hosts of this cluster, and no others.
        type: str
        default: standin
      standin_settle_seconds:
        description: How long health checks get to fail after a reload or restart, before the role looks at the result.
        type: int
        default: 3
      standin_handover_wait_seconds:
        description: The pause before a holder is restarted while other holders wait. It should equal return-home-after.
        type: int
        default: 40
      standin_timeout_seconds:
        description: About how long the role waits for the cluster, each time.
        type: int
        default: 60
      standin_accepted_problems:
        description: Regular expressions for the start of the kind or text of those problems of a node in C(standin status) that do not stop the role.
        type: list
        elements: str
        default: [drained]
      standin_node_address:
        description:
          - An inventory variable of one host. Its IP address in C(nodes), or a list of them for several heartbeat paths.
          - The default is C(ansible_host), or else the host's name in the inventory.
        type: raw
      standin_node_name:
        description: An inventory variable of one host. Its name in C(nodes). By default it has none.
        type: str
      standin_leaving:
        description: An inventory variable of one host. If true, the host is removed from the cluster, and its service is disabled.
        type: bool
