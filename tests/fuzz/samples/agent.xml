<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="sample" shortdesc="Starts &amp; stops">
  <parameters>
    <parameter name="plug" required="1" primary="1" obsoletes="port"><content type="string" default="1"/></parameter>
  </parameters>
  <actions>
    <action name="start" timeout="90s"/>
    <action name="status" timeout="20" interval="1h" depth="10"/>
  </actions>
  <special tag="rgmanager">
    <attributes maxinstances="1"/>
    <child type="fs" start="2" stop="8"/>
  </special>
</resource-agent>
