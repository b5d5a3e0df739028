---
- name: Require a package or an installation
  ansible.builtin.fail:
    msg: Standin is not installed on this host. Set standin_package to a .deb or .rpm file on the controller.
  when: standin_package == '' and not standin_is_leaving and not standin_self.installed

- name: Create the role's directory
  ansible.builtin.file:
    path: "{{ standin_cache }}"
    state: directory
    mode: "0755"
  when: not standin_self.has_cache

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ standin_package }}"
    dest: "{{ standin_package_copy }}"
    mode: "0644"
  diff: false
  when: standin_package != '' and not standin_is_leaving
  register: standin_copy

# In check mode the package was not copied, and its version is unknown.
- name: Compare it with the installed version
  ansible.builtin.command:
    argv: [sh, -c, "{{ lookup('ansible.builtin.file', 'package.sh') }}", package, compare, "{{ standin_package_copy }}"]
  check_mode: false
  changed_when: false
  when: standin_copy is not skipped and not (ansible_check_mode and standin_copy is changed)
  register: standin_version

- name: Note what is to do
  ansible.builtin.set_fact:
    standin_needs_package: "{{ standin_copy is not skipped and standin_version.stdout | default('') != 'current' }}"
    standin_was_healthy: "{{ standin_is_healthy }}"
    standin_restarted: false
  vars:
    standin_status: "{{ standin_self.status }}"

- name: Report a pending installation or restart
  ansible.builtin.debug:
    msg: "{{ 'The package would be installed, unless it is the installed one.' if standin_needs_package else 'The daemon would be restarted.' }}"
  changed_when: true
  when:
    - ansible_check_mode and not standin_is_leaving
    - standin_needs_package or standin_self.needs_restart or standin_self.program_replaced

- name: Install it where no daemon runs
  ansible.builtin.import_tasks: install.yml
  when: standin_needs_package and not standin_self.running and not ansible_check_mode
