---
# Restarts the hosts for which `standin_wants_restart` is true, one at a time.
- name: Note whether this host is to be restarted
  ansible.builtin.set_fact:
    standin_awaits_turn: "{{ standin_wants_restart | bool }}"

- name: Take turns
  ansible.builtin.include_tasks: turn.yml
  loop: "{{ range(standin_queue | length) | list }}"
  loop_control:
    loop_var: standin_round
