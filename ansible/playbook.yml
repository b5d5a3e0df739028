---
- name: Set up virtual IP failover
  hosts: standin
  become: true
  gather_facts: false
  roles:
    - standin
