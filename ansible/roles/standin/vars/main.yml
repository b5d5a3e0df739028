---
# Internal values. Ansible evaluates each at the time of its use.
standin_cache: /var/cache/standin-ansible
standin_package_copy: "{{ standin_cache }}/standin{{ standin_package | splitext | last }}"
standin_join_file: /etc/standin/standin.d/ansible-join.toml
standin_retries: "{{ [standin_timeout_seconds | int // 2, 1] | max }}"
standin_key_file: "{{ standin_config.get('key-file') or '/etc/standin/key' }}"
standin_is_leaving: "{{ standin_leaving | default(false) | bool }}"

standin_inventory_nodes: >-
  {%- set nodes = [] -%}
  {%- for name in groups[standin_group] if not hostvars[name].standin_leaving | default(false) | bool -%}
    {%- set host = hostvars[name] -%}
    {%- set address = host.standin_node_address | default(host.ansible_host) | default(name) -%}
    {%- set _ = nodes.append({'name': host.standin_node_name, 'address': address} if host.standin_node_name is defined else address) -%}
  {%- endfor -%}
  {{ nodes }}
standin_nodes: "{{ standin_config.nodes if 'nodes' in standin_config else standin_inventory_nodes }}"

# Selections from `standin_hosts`, which tasks/survey.yml sets.
standin_self: "{{ standin_hosts | selectattr('name', 'eq', inventory_hostname) | first }}"
standin_running: "{{ standin_hosts | selectattr('running') | list }}"
standin_staying: "{{ standin_hosts | rejectattr('leaving') | list }}"
standin_stopped: "{{ standin_hosts | rejectattr('running') | rejectattr('leaving') | list }}"
standin_with_key: "{{ (standin_running + standin_stopped) | selectattr('key_hash') | list }}"
standin_using_key: "{{ standin_running | selectattr('status.key.file', 'defined') | selectattr('status.key.file') | list }}"

# The output of `standin status --json`, from the last task that has registered `standin_poll`, unless a task overrides it.
standin_status: "{{ standin_poll.stdout | default('{}', true) | from_json }}"
# The problems in `standin_status`. Files differ while a change is on its way through the cluster, so that is accepted.
standin_problems: >-
  {%- set all = [] -%}
  {%- set cluster = {'number': none, 'problems': standin_status.troubles | default([]), 'problem_kinds': standin_status.trouble_kinds | default([])} -%}
  {%- for node in standin_status.nodes | default([]) + [cluster] -%}
    {%- for text in node.problems -%}
      {%- set kind = (node.problem_kinds | default([]))[loop.index0] | default('other') -%}
      {%- set accepted = [kind, text] | select('match', (standin_accepted_problems + ['fewer_addresses']) | join('|')) | list -%}
      {%- set _ = all.append({'node': node.number, 'kind': kind, 'blocks': kind == 'not_voting' or node.number is not none and accepted == []}) -%}
    {%- endfor -%}
  {%- endfor -%}
  {{ all }}
# Whether `standin_status` allows the restart of a node.
standin_is_healthy: >-
  {{ standin_status.majority | default(false) is true
     and standin_status.unserved == []
     and standin_status.nodes | rejectattr('up') | list == []
     and standin_problems | selectattr('blocks') | list == [] }}
# Whether the node that reported `standin_status` has no problem itself.
standin_node_is_healthy: >-
  {{ standin_status.nodes is defined
     and standin_problems | selectattr('node', 'eq', standin_status.this_node) | selectattr('blocks') | list == [] }}
# Whether all that worked before a reload still does.
standin_is_no_worse: >-
  {{ (standin_node_is_healthy or not standin_node_was_healthy)
     and standin_status.unserved | default([]) | select('in', standin_served) | list == [] }}
# Whether the cluster has committed the file's nodes, and those of all reachable hosts are up.
standin_has_nodes: >-
  {{ standin_status.majority | default(false) is true
     and standin_status.nodes | length == standin_nodes | length
     and standin_status.nodes | selectattr('up') | list | length >= standin_staying | length
     and standin_problems | selectattr('kind', 'in', ['starting', 'nodes_pending', 'not_voting']) | list == [] }}

# The hosts of this batch that tasks/rolling.yml has yet to restart.
standin_queue: >-
  {{ ansible_play_batch | map('extract', hostvars) | selectattr('standin_awaits_turn') | map(attribute='inventory_hostname') | list }}

# A daemon that is older than the installed package may not understand the new file.
standin_awaits_restart: "{{ standin_self.program_replaced and not standin_restarted and not standin_is_leaving }}"
