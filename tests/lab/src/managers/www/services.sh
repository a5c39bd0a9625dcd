# Writes the configuration of `rgmanager` and `fenced` from the tutorial. Argument: the disk.
set -e
conf=/etc/cluster/cluster.conf
fence='<fence><method name="bmc"><device name="bmc3"/></method></fence>'
sed -i -e "s|\(name=\"node3\" nodeid=\"3\"\)/>|\1>$fence</clusternode>|" -e '/<\/cluster>/d' $conf
cat >>$conf <<END
  <fencedevices>
    <fencedevice name="bmc3" agent="fence_ipmilan" ipaddr="192.168.10.11" ipport="9001"
                 login="fence" passwd="secret" power_wait="0" trust_status="1" never_paused="1"/>
  </fencedevices>
  <rm>
    <failoverdomains>
      <failoverdomain name="www-domain" ordered="1" restricted="1" nofailback="1">
        <failoverdomainnode name="node3" priority="1"/>
        <failoverdomainnode name="node2" priority="2"/>
      </failoverdomain>
    </failoverdomains>
    <resources>
      <script name="httpd" file="/etc/init.d/apache2"/>
      <fs name="docroot" device="$1" options="loop" mountpoint="/var/www/html" fstype="ext4"
          force_unmount="1"/>
      <ip address="192.168.10.100/24" monitor_link="1"/>
    </resources>
    <service name="www" domain="www-domain" autostart="1">
      <ip ref="192.168.10.100/24"/>
      <fs ref="docroot">
        <script ref="httpd"><action name="status" depth="*" interval="1"/></script>
      </fs>
    </service>
  </rm>
</cluster>
END
