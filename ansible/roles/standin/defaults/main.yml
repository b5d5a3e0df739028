---
# meta/argument_specs.yml describes these, and the variables of single hosts.
standin_package: ""
standin_config: {}
standin_group: standin
standin_settle_seconds: 3
standin_handover_wait_seconds: 40
standin_timeout_seconds: 60
standin_accepted_problems:
  - drained
