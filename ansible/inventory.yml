---
# An example. See docs/guides/install-variants.md.
standin:
  hosts:
    web1:
      ansible_host: 10.0.0.1
    web2:
      ansible_host: 10.0.0.2
    web3:
      ansible_host: 10.0.0.3
  vars:
    standin_package: /srv/packages/standin.deb
    standin_config:
      address:
        - address: 192.0.2.10/24
          interface: eth0
