cluster_conf_update: true
cluster_node_name: "{{ inventory_hostname }}"
cluster_package_files: []
cluster_packages: []
