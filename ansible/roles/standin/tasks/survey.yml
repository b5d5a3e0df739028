---
# Reads the state of every host of the group, also of those outside of --limit and of this batch of `serial`.
- name: Read the state of all hosts
  ansible.builtin.command:
    argv: [sh, -s, "{{ standin_key_file }}"]
    stdin: "{{ lookup('ansible.builtin.file', 'survey.sh') }}"
  delegate_to: "{{ item }}"
  loop: "{{ groups[standin_group] }}"
  run_once: true
  ignore_unreachable: true
  ignore_errors: true # Or an unreachable host would end the play all the same.
  check_mode: false
  changed_when: false
  register: standin_survey

- name: Stop if a reachable host has not reported its state
  ansible.builtin.fail:
    msg: See the error above.
  when: standin_survey.results | reject('unreachable') | select('failed') | list != []
  run_once: true

- name: Collect the states
  ansible.builtin.set_fact:
    standin_hosts: >-
      {%- set hosts = [] -%}
      {%- for result in standin_survey.results if result is not unreachable -%}
        {%- set host = result.stdout | from_json -%}
        {%- set _ = host.update(name=result.item, leaving=hostvars[result.item].standin_leaving | default(false) | bool) -%}
        {%- set _ = hosts.append(host) -%}
      {%- endfor -%}
      {{ hosts }}
    standin_unreachable: "{{ standin_survey.results | select('unreachable') | map(attribute='item') | list }}"
  run_once: true
