<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>Cluster node (ricci)</short>
  <description>A cluster node that luci manages: ricci, and between the nodes corosync, dlm, DRBD and connections of load balancers.</description>
  <port protocol="tcp" port="11111"/>
  <port protocol="udp" port="5404-5412"/>
  <port protocol="udp" port="8848"/>
  <port protocol="tcp" port="21064"/>
  <port protocol="tcp" port="7788-7819"/>
</service>
