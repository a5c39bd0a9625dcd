<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>cluster-witness</short>
  <description>Default port of cluster-witness serve, the witness of clusters on other hosts.</description>
  <port protocol="tcp" port="5406"/>
</service>
