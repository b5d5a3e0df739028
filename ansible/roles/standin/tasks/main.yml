---
# A host that is down drops out here, and the others go on.
- name: Connect
  ansible.builtin.ping:

- name: Bring the cluster up to date, and stop at the first failure
  any_errors_fatal: true
  block:
    - name: Check the variables
      ansible.builtin.assert:
        that:
          - inventory_hostname in groups.get(standin_group, [])
          - standin_package == '' or standin_package is search('[.](deb|rpm)$')
        fail_msg: The host must be in the group `{{ standin_group }}` (standin_group), and standin_package must be a .deb or .rpm file.
        quiet: true

    - name: Survey the cluster
      ansible.builtin.import_tasks: survey.yml

    - name: Refuse changes that would split the cluster
      ansible.builtin.fail:
        msg: "{{ standin_refusal }}"
      when: standin_refusal != ''
      run_once: true
      vars:
        standin_refusal: "{{ lookup('ansible.builtin.template', 'refusal.j2') | default('', true) | trim }}"

    - name: Install the package
      ansible.builtin.import_tasks: package.yml

    # The new file may need the new version. A degraded cluster may need the new file, and is upgraded at the end.
    - name: Upgrade one host at a time
      ansible.builtin.import_tasks: rolling.yml
      vars:
        standin_wants_restart: "{{ standin_needs_package and not ansible_check_mode and standin_was_healthy }}"

    - name: Distribute the key
      ansible.builtin.import_tasks: key.yml

    - name: Configure
      ansible.builtin.import_tasks: configure.yml

    - name: Start and stop daemons
      ansible.builtin.import_tasks: services.yml

    - name: Restart one host at a time
      ansible.builtin.import_tasks: rolling.yml
      vars:
        standin_wants_restart: >-
          {{ not standin_is_leaving and not ansible_check_mode
             and (standin_needs_package or standin_self.needs_restart or standin_self.program_replaced) }}
