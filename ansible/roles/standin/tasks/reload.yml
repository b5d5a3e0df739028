---
# Gives the daemon of one host the new file, and the previous one back if that makes anything worse.
- name: Read the status before the reload of {{ standin_turn }}
  ansible.builtin.command: standin status --json
  register: standin_poll
  changed_when: false
  failed_when: false

- name: Note what works
  ansible.builtin.set_fact:
    standin_touched: true
    standin_node_was_healthy: "{{ standin_node_is_healthy }}"
    standin_served: "{{ standin_status.addresses | default([]) | rejectattr('node', 'none') | map(attribute='address') | list }}"

- name: Write the file
  ansible.builtin.template:
    src: standin.toml.j2
    dest: /etc/standin/standin.toml
    mode: "0{{ standin_self.mode }}"
    backup: true
  register: standin_written

# A restart that is due is noted on the host, so that an interrupted run does not lose it.
- name: Reload
  ansible.builtin.shell:
    cmd: |
      {% if standin_written.backup_file is defined %}
      chmod o= {{ standin_written.backup_file | quote }}
      mv {{ standin_written.backup_file | quote }} {{ standin_cache }}/previous.toml
      {% endif %}
      result=$(standin reload --json)
      status=$?
      printf '%s\n' "$result"
      case $status:$result in
      0:*) rm -f /run/standin/ansible-restart ;;
      1:*'`port`'*) exit 1 ;;
      1:*needs_restart*) systemctl show --property MainPID --value standin >/run/standin/ansible-restart ;;
      *) exit $status ;;
      esac
      sleep {{ standin_settle_seconds | int }}
  register: standin_reload
  changed_when: true
  failed_when: false

- name: Wait until the node is as healthy as before
  ansible.builtin.command: standin status --json
  register: standin_poll
  until: standin_is_no_worse
  retries: "{{ standin_retries }}"
  delay: 2
  changed_when: false
  failed_when: not standin_is_no_worse
  ignore_errors: true
  when: standin_reload.rc == 0 and not standin_is_leaving

- name: Give up
  when: standin_reload.rc != 0 or standin_poll is failed
  block:
    - name: Restore the previous file
      ansible.builtin.shell:
        cmd: |
          mv {{ standin_cache }}/previous.toml /etc/standin/standin.toml && standin reload && rm -f /run/standin/ansible-restart
      register: standin_restore
      changed_when: true
      failed_when: false
      when: standin_written.backup_file is defined

    - name: Report the failed reload
      ansible.builtin.fail:
        msg:
          - >-
            The new file does not work on this host.
            The previous one {{ 'is active again' if standin_restore.rc | default(1) == 0 else 'may not be active: see `standin status`' }}.
          - >-
            {{ standin_reload.stdout_lines + standin_reload.stderr_lines if standin_reload.rc != 0 else
               {'problems': standin_status.nodes | default([]) | map(attribute='problems') | flatten,
                'unserved': standin_status.unserved | default([])} }}
