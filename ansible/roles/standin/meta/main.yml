---
galaxy_info:
  author: The Standin developers
  description: Installs, configures and upgrades a Standin cluster for virtual IP failover
  license: MIT OR Apache-2.0
  min_ansible_version: "2.14"
dependencies: []
