#!/bin/bash
# slurm.sh SIMULATOR JOB-SCRIPT: runs a campaign on a real Slurm of two nodes, with a task that is killed and one that is
# requeued. Needs root. Slurm runs in namespaces of its own, on loopback, and ends with this script.
# shellcheck disable=SC2016,SC2034 # `await` evaluates quoted conditions.
set -eu
PATH=$PATH:/usr/sbin:/sbin
if [[ $$ != 1 ]]; then
    exec unshare --net --uts --pid --fork --kill-child --mount-proc bash "$0" "$(realpath "$1")" "$(realpath "$2")"
fi
simulator=$1 script=$2 directory=$(mktemp -d)
trap '(($? == 0)) || tail -n 20 -- *.out *.log; cd /; rm -rf "$directory"' EXIT
chmod 755 "$directory"
cd "$directory"
mkdir state a b
hostname localhost
ip link set lo up
# With 127.0.0.1 as the only address, getaddrinfo may find nothing.
ip address add 127.0.0.2/8 dev lo

cat >slurm.conf <<END
ClusterName=test
SlurmctldHost=localhost(127.0.0.1)
SlurmUser=root
AuthInfo=socket=$directory/munge.socket,cred_expire=10
StateSaveLocation=$directory/state
SlurmctldPidFile=$directory/slurmctld.pid
SlurmdSpoolDir=$directory/%n
SlurmdPidFile=$directory/%n.pid
ProctrackType=proctrack/linuxproc
TaskPlugin=task/none
MpiDefault=none
MailProg=/bin/true
SchedulerParameters=batch_sched_delay=0,sched_interval=1
NodeName=a NodeHostname=localhost NodeAddr=127.0.0.1 Port=7001 CPUs=1
NodeName=b NodeHostname=localhost NodeAddr=127.0.0.1 Port=7002 CPUs=1
PartitionName=all Nodes=ALL Default=YES
END
export SLURM_CONF=$directory/slurm.conf
mungekey -c -k munge.key
munged -f --key-file="$PWD/munge.key" --socket="$PWD/munge.socket" --pid-file="$PWD/munge.pid" \
    --log-file="$PWD/munge.log" --seed-file="$PWD/munge.seed"
slurmctld -D >slurmctld.log 2>&1 &
for node in a b; do slurmd -D -N $node >$node.log 2>&1 & done

await() {
    local deadline=$((SECONDS + 300))
    until eval "$1"; do
        ((SECONDS < deadline)) || { echo "timed out: $1"; exit 1; }
        sleep 0.2
    done
}
await '[[ $(sinfo -h -t idle -o %D 2>/dev/null) == 2 ]]'

campaign=(--protocol ctdb --seeds 80 --nodes 2 --hours 0.02)
submit() { sbatch --parsable --array=1-2 --output='task%a.out' "$script" parts "$simulator" "${campaign[@]}"; }
job=$(submit)
# Each signal comes after the first checkpoint. Slurm sends USR1 before the time limit.
kill_first='[[ -e parts/part1.json ]] && scancel --signal=KILL ${job}_1 && kill_first=true'
requeue_second='[[ -e parts/part2.json ]] && scancel --batch --signal=USR1 ${job}_2 && requeue_second=true'
await 'eval "$kill_first"; eval "$requeue_second"; [[ $kill_first$requeue_second == truetrue ]]'
await '[[ -z $(squeue -h) ]]'
grep '^resuming after' task2.out
grep -q '"interrupted":false' parts/part2.json
grep -q '"interrupted":true' parts/part1.json

job=$(submit)
await '[[ -z $(squeue -h) ]]'
[[ $(scontrol show job "$job" | grep -c JobState=COMPLETED) == 2 ]]
grep '^resuming after' task1.out

"$simulator" sim merge parts/part*.json >merged.out
"$simulator" sim --jobs 1 "${campaign[@]}" >whole.out
diff <(grep -e '^campaign hash' -e '^PASSED' merged.out) <(grep -e '^campaign hash' -e '^PASSED' whole.out)
tail -n 1 merged.out | grep ' 80 of 80 seeds$'
