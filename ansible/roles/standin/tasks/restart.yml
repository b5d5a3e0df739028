---
# Upgrades or restarts the daemon of one host.
- name: Wait for a healthy cluster before the restart of {{ standin_next }}
  ansible.builtin.command: standin status --json
  register: standin_poll
  until: standin_is_healthy
  retries: "{{ standin_retries }}"
  delay: 2
  changed_when: false
  failed_when: not standin_is_healthy

- name: Upgrade
  ansible.builtin.import_tasks: install.yml
  when: standin_needs_package

# As the package does it: only with a valid file, and a node stays drained even if its drain is not stored.
- name: Restart the daemon, unless the package has done so
  ansible.builtin.shell:
    cmd: |
      pid=$(systemctl show --property MainPID --value standin)
      program=$(readlink "/proc/$pid/exe")
      if [ "$program" != "${program% (deleted)}" ] || grep -qsx "$pid" /run/standin/ansible-restart; then
          trap 'rm -f /run/standin/drained' EXIT
          standin check && standin keep-drain && systemctl restart standin || exit
      fi
      sleep {{ standin_settle_seconds | int }}
  register: standin_restart
  changed_when: standin_restart.stdout != ''

- name: Wait for a healthy cluster after the restart of {{ standin_next }}
  ansible.builtin.command: standin status --json
  register: standin_poll
  until: standin_is_healthy
  retries: "{{ standin_retries }}"
  delay: 2
  changed_when: false
  failed_when: not standin_is_healthy

- name: Note the restart
  ansible.builtin.set_fact:
    standin_awaits_turn: false
    standin_restarted: true
    standin_touched: true
