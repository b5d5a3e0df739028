---
# Follows docs/guides/without-ssh.md: daemons start once the running ones have loaded the same `nodes`, and hosts that
# leave are stopped last. With `serial`, that may be in a later batch than the host's own.
- name: Note that this host has its files
  ansible.builtin.set_fact:
    standin_configured: true

- name: Survey the cluster again
  ansible.builtin.import_tasks: survey.yml
  when:
    - not ansible_check_mode
    - standin_stopped != [] or ansible_play_batch | map('extract', hostvars) | selectattr('standin_touched', 'defined') | list != []

- name: Enable the running service
  ansible.builtin.systemd:
    name: standin
    enabled: true
  when: standin_self.running and not standin_self.enabled and not standin_is_leaving

- name: Report a pending start or stop
  ansible.builtin.debug:
    msg: The service would be {{ 'stopped' if standin_is_leaving else 'started' }}.
  changed_when: true
  when: ansible_check_mode and standin_self.running == standin_is_leaving

- name: Change the set of running daemons
  when: not ansible_check_mode
  run_once: true
  vars:
    standin_done: >-
      {{ ansible_play_hosts | map('extract', hostvars) | selectattr('standin_configured', 'defined') | map(attribute='inventory_hostname') | list }}
  block:
    - name: Find the hosts that wait for their start
      ansible.builtin.set_fact:
        standin_waiting: "{{ standin_stopped | selectattr('name', 'in', standin_done) | sort(attribute='has_node_list', reverse=true) }}"

    # Hosts without a stored node list could form a second cluster beside one that the role cannot see.
    - name: Decide whether they may start
      ansible.builtin.set_fact:
        standin_nodes_agree: >-
          {{ (standin_running | map(attribute='nodes_loaded') | list + standin_waiting | map(attribute='nodes_on_disk') | list)
             | unique | list | length == 1 }}
        standin_cluster_is_known: >-
          {{ standin_waiting | rejectattr('has_node_list') | list == []
             or standin_running | selectattr('status.majority', 'true') | list != []
             or standin_unreachable == [] and standin_stopped | selectattr('has_node_list') | rejectattr('name', 'in', standin_done) | list == [] }}

    # The first host of a cluster has no majority to wait for.
    - name: Enable and start the service
      ansible.builtin.systemd:
        name: standin
        enabled: true
        state: started
        no_block: true
      delegate_to: "{{ item }}"
      loop: "{{ standin_waiting | map(attribute='name') | list if standin_nodes_agree and standin_cluster_is_known else [] }}"

    - name: Report hosts that cannot be started
      ansible.builtin.fail:
        msg: >-
          Not started: {{ standin_waiting | map(attribute='name') | join(', ') }}.
          {{ 'The running nodes have loaded other `nodes`.' if not standin_nodes_agree else
             'No reachable node has a majority, and new hosts could form a second cluster.' }}
          Run the play on all hosts of the cluster.
      when:
        - standin_waiting != [] and not (standin_nodes_agree and standin_cluster_is_known)
        - standin_done | length == ansible_play_hosts | length

    - name: Finish, once all reachable hosts run with the same nodes
      when:
        - standin_nodes_agree and standin_cluster_is_known and standin_staying != []
        - standin_stopped | length == standin_waiting | length
      block:
        - name: Wait until the cluster has these nodes
          ansible.builtin.command: standin status --json
          delegate_to: "{{ standin_staying | map(attribute='name') | first | default(inventory_hostname) }}"
          register: standin_poll
          until: standin_has_nodes
          retries: "{{ standin_retries }}"
          delay: 2
          changed_when: false
          failed_when: not standin_has_nodes

        - name: Stop and disable the service of hosts that have left
          ansible.builtin.systemd:
            name: standin
            enabled: false
            state: stopped
          delegate_to: "{{ item }}"
          loop: "{{ standin_hosts | selectattr('leaving') | selectattr('installed') | map(attribute='name') | select('in', standin_done) | list }}"

        # A reload exits with 1 while another option waits for its restart.
        - name: Restore the default of new-cluster
          ansible.builtin.shell:
            cmd: rm {{ standin_join_file }} && { standin reload || [ $? = 1 ]; }
            removes: "{{ standin_join_file }}"
          delegate_to: "{{ item }}"
          loop: "{{ standin_staying | selectattr('join_only') | map(attribute='name') | select('in', standin_done) | list }}"

        # The daemons decide after five seconds, and each knows only what it receives.
        - name: Wait until a pair knows whether its beacons pass
          ansible.builtin.shell:
            cmd: |
              for _ in 1 2 3 4 5 6 7 8; do
                  status=$(standin status --json)
                  case $status in *'"no_beacons"'*) echo never && break ;; esac
                  case $status in *'"protected":false'*) ;; *) break ;; esac
                  case $status in *'"reaches":[]'*) sleep 1 ;; *) break ;; esac
              done
          delegate_to: "{{ item }}"
          loop: "{{ standin_staying | map(attribute='name') | list if standin_nodes | length == 2 else [] }}"
          register: standin_beacons
          changed_when: false

        - name: Report a pair whose beacons have never passed
          ansible.builtin.fail:
            msg: >-
              No beacons have ever passed between the two hosts, so they do not fail over when one falls silent.
              Add a witness, or set `beacons: false` in standin_config, which permits split brain if heartbeats fail.
          when: "'never' in standin_beacons.results | default([]) | map(attribute='stdout', default='') | list"

        - name: Show the cluster's problems
          ansible.builtin.debug:
            msg:
              nodes: "{{ standin_status.nodes | selectattr('problems') | items2dict(key_name='address', value_name='problems') }}"
              unserved: "{{ standin_status.unserved }}"
              other: "{{ standin_status.troubles }}"
          when: not standin_status.well
