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

# sudo can record what a task prints. So root hands the key to the login user, who reads it without sudo.
- name: Read the key
  delegate_to: "{{ (standin_key_sources + standin_lacking_key + [inventory_hostname]) | first }}"
  run_once: true
  when: standin_lacking_key != [] and not ansible_check_mode
  block:
    - name: Create a private directory for the login user
      ansible.builtin.tempfile:
        state: directory
        prefix: standin-key.
      vars:
        ansible_become: false
      register: standin_handover

    - name: Hand the key to the login user
      ansible.builtin.command:
        argv: [install, -o, "{{ standin_handover.uid }}", -m, "0600", "{{ standin_key_file }}", "{{ standin_handover.path }}/key"]
      changed_when: false

    - name: Read the key without sudo
      ansible.builtin.slurp:
        src: "{{ standin_handover.path }}/key"
      vars:
        ansible_become: false
      no_log: true
      register: standin_key
  always:
    - name: Remove the private directory
      ansible.builtin.file:
        path: "{{ standin_handover.path }}"
        state: absent
      when: standin_handover.path is defined

# Ansible transfers the content as the login user, so sudo does not see it.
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
