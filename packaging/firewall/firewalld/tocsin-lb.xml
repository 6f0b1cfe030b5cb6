<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>Tocsin lb</short>
  <description>Tocsin load balancer: alerts on 9093, stats dashboard on 8404.</description>
  <port protocol="tcp" port="9093"/>
  <port protocol="tcp" port="8404"/>
</service>
