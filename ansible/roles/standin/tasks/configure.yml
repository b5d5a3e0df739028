---
# On all hosts before any file is replaced. In check mode, the package or the key may be missing.
- name: Validate the new file
  ansible.builtin.command:
    argv: "{{ ['sh', '-c', lookup('ansible.builtin.file', 'validate.sh'), 'validate'] + (['--no-host'] if standin_file_only else []) }}"
    stdin: "{{ lookup('ansible.builtin.template', 'standin.toml.j2') }}"
  check_mode: false
  changed_when: false
  failed_when: false
  no_log: true # Commands in the file may hold secrets.
  when: standin_self.running or not standin_is_leaving and (standin_self.installed or not ansible_check_mode)
  register: standin_validation
  vars:
    standin_file_only: "{{ standin_is_leaving or ansible_check_mode and standin_self.key_hash == '' }}"

- name: Refuse an invalid file
  ansible.builtin.fail:
    msg: "{{ standin_validation.stdout_lines + standin_validation.stderr_lines }}"
  when:
    - standin_validation.rc | default(0) != 0
    # The version that would be installed may know more options.
    - not (ansible_check_mode and standin_needs_package)

# services.yml removes the fragment when the change is complete.
- name: Forbid a second cluster while the nodes change
  ansible.builtin.command:
    argv: [sh, -s, "{{ standin_join_file }}"]
    stdin: "{{ lookup('ansible.builtin.file', 'join-only.sh') }}"
  register: standin_join
  changed_when: standin_join.stdout != ''
  when:
    - not ansible_check_mode and not standin_is_leaving and not standin_awaits_restart
    - standin_config.get('new-cluster') is none
    - standin_hosts | selectattr('has_node_list') | rejectattr('leaving') | rejectattr('nodes_loaded', 'eq', standin_nodes_hash) | list != []
      or not standin_self.running and not standin_self.has_node_list and standin_running | selectattr('status.majority', 'true') | list != []
  vars:
    # As survey.sh computes it.
    standin_nodes_hash: >-
      {{ lookup('ansible.builtin.template', 'standin.toml.j2').splitlines(true) | select('match', 'nodes =') | first | hash('sha256') }}

- name: Write the file where no reload follows
  ansible.builtin.template:
    src: standin.toml.j2
    dest: /etc/standin/standin.toml
    mode: "0{{ standin_self.mode }}"
  when: not standin_is_leaving and not standin_self.running or standin_self.running and (ansible_check_mode or standin_awaits_restart)

- name: Reload one host at a time
  ansible.builtin.include_tasks: reload.yml
  loop: "{{ ansible_play_batch }}"
  loop_control:
    loop_var: standin_turn
  when:
    - standin_turn == inventory_hostname
    - standin_self.running and not ansible_check_mode and not standin_awaits_restart
    - standin_validation.stdout_lines[-1] != 'current' or standin_join is changed
