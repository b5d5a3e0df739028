---
- name: Install the package
  ansible.builtin.command:
    argv: [sh, -c, "{{ lookup('ansible.builtin.file', 'package.sh') }}", package, install, "{{ standin_package_copy }}"]
  changed_when: true

- name: Note the installation
  ansible.builtin.set_fact:
    standin_needs_package: false
