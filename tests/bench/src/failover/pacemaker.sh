#!/bin/sh
# Starts Corosync and Pacemaker on one testbed host. Only dc-deadtime, a wait at start-up, differs from the default timers.
# Arguments: FENCING (true or false), the virtual IP, and each node's address.
set -eu
fencing=$1 address=$2
shift 2

# A node that fences itself must not reboot the real machine: it gets no sysrq, watchdog or CAP_SYS_BOOT.
[ ! -e /proc/sysrq-trigger ] || mount --bind /dev/null /proc/sysrq-trigger
start() { PCMK_logfacility=none setsid setpriv --bounding-set -sys_boot "$@" </dev/null >>/run/log 2>&1 & }

for directory in /dev/shm /etc/corosync /var/lib /var/log; do mount -t tmpfs tmpfs $directory; done
mkdir -p /var/lib/corosync /var/log/pacemaker /run/resource-agents /run/agents
for directory in cib pengine cores blackbox; do mkdir -p /var/lib/pacemaker/$directory; done

# The benchmark reads the request, cuts the power, and removes the file.
cat >/run/agents/fence_testbed <<'END'
#!/bin/sh
while IFS== read -r key value; do
    case $key in action) action=$value ;; port | plug | nodename) target=${value#n} ;; esac
done
case $action in
    metadata) echo '<resource-agent name="fence_testbed"><parameters><parameter name="port"/></parameters><actions>
        <action name="on"/><action name="off"/><action name="reboot"/><action name="monitor"/></actions></resource-agent>' ;;
    off | reboot) echo "$target" >/run/fence && while [ -e /run/fence ]; do sleep 0.02; done ;;
esac
END
chmod +x /run/agents/fence_testbed
mount -t overlay -o lowerdir=/run/agents:/usr/sbin overlay /usr/sbin

{
    printf 'totem {\nversion: 2\ncluster_name: bench\n}\n'
    printf 'system {\nmove_to_root_cgroup: no\n}\nresources {\nwatchdog_device: off\n}\n'
    printf 'logging {\nto_syslog: no\nto_stderr: yes\n}\n'
    printf 'quorum {\nprovider: corosync_votequorum\ntwo_node: %s\n}\nnodelist {\n' $(($# == 2))
    id=0 names=
    for node; do
        printf 'node {\nname: n%s\nnodeid: %s\nring0_addr: %s\n}\n' $id $((id + 1)) "${node%/*}"
        names="$names n$id" id=$((id + 1))
    done
    echo '}'
} >/etc/corosync/corosync.conf

cat >/var/lib/pacemaker/cib/cib.xml <<END
<cib validate-with="pacemaker-3.5" admin_epoch="0" epoch="1" num_updates="0"><configuration>
  <crm_config><cluster_property_set id="cib-bootstrap-options">
    <nvpair id="fencing" name="stonith-enabled" value="$fencing"/><nvpair id="wait" name="dc-deadtime" value="4s"/>
  </cluster_property_set></crm_config>
  <nodes/>
  <resources>
    <primitive id="fence" class="stonith" type="fence_testbed">
      <instance_attributes id="device"><nvpair id="hosts" name="pcmk_host_list" value="$names"/></instance_attributes>
    </primitive>
    <primitive id="vip" class="ocf" provider="heartbeat" type="IPaddr2">
      <instance_attributes id="address"><nvpair id="ip" name="ip" value="$address"/></instance_attributes>
      <operations><op id="monitor" name="monitor" interval="10s"/></operations>
    </primitive>
  </resources>
  <constraints/>
</configuration><status/></cib>
END
chown -R hacluster:haclient /var/lib/pacemaker /var/log/pacemaker

start corosync -f
start sh -c "until corosync-quorumtool | grep -q 'Total votes: *$#'; do sleep 0.2; done; exec pacemakerd"
