argument_specs:
  main:
    short_description: Install the nodes of a cluster, configure it and start it
    description: The play must contain all nodes of one cluster.
    options:
      cluster_conf:
        description: The text of cluster.conf.
        type: str
        required: true
        no_log: true
      cluster_conf_update:
        description: If false, cluster_conf is used only to create the cluster.
        type: bool
        default: true
      cluster_node_name:
        description: The name of this host in cluster.conf. The default is its name in the inventory.
        type: str
      cluster_package_files:
        description: Package files on the control machine, such as that of ricci.
        type: list
        elements: str
        default: []
      cluster_packages:
        description: Packages from the repositories of the nodes, such as the servers of the services.
        type: list
        elements: str
        default: []
