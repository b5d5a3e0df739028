<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>Standin</short>
  <description>Heartbeats and commands between the nodes of a Standin cluster. Allow only the other nodes.</description>
  <port protocol="tcp" port="4379"/>
  <port protocol="udp" port="4379"/>
</service>
