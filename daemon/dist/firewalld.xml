<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>clusterd</short>
  <description>Default ports of a cluster node: the ring on up to eight links, cluster-files, and invitations.</description>
  <port protocol="udp" port="5404-5412"/>
  <port protocol="tcp" port="5405"/>
  <port protocol="tcp" port="11111"/>
</service>
