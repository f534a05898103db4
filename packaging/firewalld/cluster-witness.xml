<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>Cluster witness</short>
  <description>The quorum device corosync-qnetd, for the nodes of clusters.</description>
  <port protocol="tcp" port="5403"/>
</service>
