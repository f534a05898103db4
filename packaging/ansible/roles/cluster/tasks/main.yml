- name: Install the packages
  ansible.builtin.import_tasks: install.yml

- name: Read the version of cluster.conf
  ansible.builtin.command: /usr/sbin/ccs --getversion
  register: cluster_version
  changed_when: false
  failed_when: false
  check_mode: false

# Quorum alone means nothing: Debian starts a corosync of one node.
- name: Find the members
  ansible.builtin.command: /usr/sbin/clustat -o json
  register: cluster_status
  changed_when: false
  failed_when: false
  check_mode: false

- name: Rank the nodes
  vars:
    cluster_state: "{{ cluster_status.stdout | default('{}', true) | from_json }}"
  ansible.builtin.set_fact:
    cluster_rank:
      host: "{{ inventory_hostname }}"
      is_member: "{{ cluster_state.phase | default('') == 'member' and cluster_state.quorum.quorate }}"
      version: "{{ '%020d' | format(cluster_version.stdout | default('') | int) }}"

# A member, or else the node with the newest cluster.conf.
- name: Configure and start the cluster
  vars:
    cluster_ranks: "{{ ansible_play_hosts | map('extract', hostvars, 'cluster_rank') | list }}"
    cluster_first: "{{ cluster_ranks | sort(attribute='is_member,version', reverse=true) | first }}"
  ansible.builtin.import_tasks: configure.yml
  # In check mode, the commands may not be installed yet.
  when: not ansible_check_mode or cluster_installed.stat.exists
