---
# Restarts the waiting host that serves the fewest addresses. With the holders last, an address moves to a host that is
# done, and stays there. Each restart may move addresses, so they are counted again for each turn.
- name: Read what this host serves
  ansible.builtin.command: standin status --json
  register: standin_poll
  changed_when: false
  failed_when: false
  when: standin_awaits_turn

- name: Count its addresses
  ansible.builtin.set_fact:
    standin_address_count: >-
      {{ standin_status.addresses | default([]) | selectattr('node', 'eq', standin_status.this_node | default(-1)) | list | length }}
  when: standin_awaits_turn

- name: Choose the next host
  ansible.builtin.set_fact:
    standin_next: "{{ standin_queue[standin_counts.index(standin_counts | min)] if standin_queue else '' }}"
  vars:
    standin_counts: "{{ standin_queue | map('extract', hostvars, 'standin_address_count') | map('int') | list }}"

# Until `return-home-after` is over, a node that was restarted serves only what no other node can.
- name: Wait until the hosts that are done can take its addresses
  ansible.builtin.wait_for:
    timeout: "{{ standin_handover_wait_seconds | int }}"
  when:
    - standin_next == inventory_hostname and standin_address_count | int > 0
    - standin_round > 0 and standin_queue | length > 1

- name: Restart it
  ansible.builtin.include_tasks: restart.yml
  when: standin_next == inventory_hostname
