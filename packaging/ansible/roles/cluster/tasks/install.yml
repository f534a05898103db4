- name: Install packages from the repositories
  ansible.builtin.package:
    name: "{{ cluster_packages }}"
  when: cluster_packages | length > 0

- name: Create the folder for package files
  ansible.builtin.file:
    path: /var/cache/cluster-packages
    state: directory
    mode: "0755"
  when: cluster_package_files | length > 0

- name: Copy the package files
  ansible.builtin.copy:
    src: "{{ item }}"
    dest: /var/cache/cluster-packages/{{ item | basename }}
    mode: "0644"
  loop: "{{ cluster_package_files }}"
  register: cluster_copied

# In check mode, a new file has not been copied.
- name: Install the package files with apt
  ansible.builtin.apt:
    deb: /var/cache/cluster-packages/{{ item | basename }}
  loop: "{{ cluster_package_files | select('search', '[.]deb$') | list }}"
  when: not (ansible_check_mode and cluster_copied is changed)

- name: Install the package files with dnf
  ansible.builtin.dnf:
    name: /var/cache/cluster-packages/{{ item | basename }}
    disable_gpg_check: true
  loop: "{{ cluster_package_files | select('search', '[.]rpm$') | list }}"
  when: not (ansible_check_mode and cluster_copied is changed)

- name: Look for ricci
  ansible.builtin.stat:
    path: /usr/sbin/ricci
  register: cluster_installed

- name: Require ricci
  ansible.builtin.fail:
    msg: ricci is not installed; add it to cluster_package_files or cluster_packages
  when: not ansible_check_mode and not cluster_installed.stat.exists

- name: Start ricci
  ansible.builtin.service:
    name: ricci
    state: started
    enabled: true
  when: cluster_installed.stat.exists
