- name: Create the folder of cluster.conf
  ansible.builtin.file:
    path: /etc/cluster
    state: directory
    mode: "0755"
  when: cluster_first.version | int == 0

- name: Apply cluster.conf
  ricci.cluster.conf:
    content: "{{ cluster_conf }}"
  when:
    - inventory_hostname == cluster_first.host
    - cluster_conf_update | bool or cluster_first.version | int == 0
  any_errors_fatal: true

- name: Start the nodes that are not members
  when: cluster_ranks | rejectattr('is_member') | list | length > 0
  any_errors_fatal: true
  block:
    - name: Create a one-time token
      ansible.builtin.command: /usr/sbin/ricci token
      register: cluster_token
      changed_when: false
      no_log: true

    # A new node has no cluster.conf, so the command fails after it has paired. The next task reports real errors.
    - name: Allow the first node to manage this one
      ansible.builtin.command:
        argv: [/usr/sbin/ccs, -h, "{{ cluster_node_name }}", --token, "{{ cluster_token.stdout }}", --getversion]
      delegate_to: "{{ cluster_first.host }}"
      throttle: 1
      changed_when: false
      failed_when: false
      no_log: true
      when: not ansible_check_mode

    - name: Copy the configuration and the key, and start the cluster
      ansible.builtin.command:
        argv: [/usr/sbin/ccs, -h, "{{ cluster_node_name }}", "{{ item }}"]
      loop: [--sync, --startall]
      changed_when: true
      when: inventory_hostname == cluster_first.host

    - name: Wait until this node is a member
      ansible.builtin.command: /usr/sbin/clustat -o json
      register: cluster_joined
      until: (cluster_joined.stdout | default('{}', true) | from_json).phase | default('') == 'member'
      retries: 60
      delay: 1
      changed_when: not cluster_rank.is_member
      when: not ansible_check_mode
