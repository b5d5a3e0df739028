---
# The key is stored only on the hosts, and never replaced. templates/refusal.j2 has made sure that there is at most one.
- name: Find the hosts without the key
  ansible.builtin.set_fact:
    standin_lacking_key: >-
      {{ (standin_running + standin_stopped) | rejectattr('key_hash') | map(attribute='name') | select('in', ansible_play_batch) | list }}
    standin_key_sources: "{{ standin_with_key | map(attribute='name') | list }}"
  run_once: true

- name: Create the key
  ansible.builtin.command:
    argv: [standin, key, "{{ standin_key_file }}"]
    creates: "{{ standin_key_file }}"
  when: standin_key_sources == [] and [inventory_hostname] == standin_lacking_key[:1]

- name: Read the key
  ansible.builtin.slurp:
    src: "{{ standin_key_file }}"
  delegate_to: "{{ (standin_key_sources + standin_lacking_key + [inventory_hostname]) | first }}"
  run_once: true
  no_log: true
  when: standin_lacking_key != [] and not ansible_check_mode
  register: standin_key

- name: Copy the key
  ansible.builtin.copy:
    content: "{{ '' if ansible_check_mode else standin_key.content | b64decode }}"
    dest: "{{ standin_key_file }}"
    force: false
    owner: root
    mode: "0600"
  no_log: true
  diff: false
  when: inventory_hostname in standin_lacking_key

- name: Keep the key private
  ansible.builtin.file:
    path: "{{ standin_key_file }}"
    owner: root
    mode: "0600"
  when: inventory_hostname in standin_key_sources and standin_self.key_access != '0 600'

- name: Forget the key
  ansible.builtin.set_fact:
    standin_key: null
  run_once: true
