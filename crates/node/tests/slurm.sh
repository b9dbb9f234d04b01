# Runs a Slurm of one machine in the directory of $SLURM_CONF, until stdin closes.
set -e
PATH=$PATH:/usr/sbin
dir=$(dirname "$SLURM_CONF")
cd "$dir"
mkdir state spool
(umask 077 && head -c 64 /dev/urandom > munge.key)
cat > slurm.conf <<END
ClusterName=test
SlurmctldHost=localhost(127.0.0.1)
SlurmUser=nobody
SlurmdUser=nobody
AuthInfo=socket=$dir/munge.socket
StateSaveLocation=$dir/state
SlurmdSpoolDir=$dir/spool
SlurmctldPidFile=$dir/slurmctld.pid
SlurmdPidFile=$dir/slurmd.pid
ProctrackType=proctrack/pgid
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU_Memory
SlurmdParameters=config_overrides
SchedulerParameters=batch_sched_delay=0,sched_interval=1
MailProg=/bin/true
NodeName=localhost NodeAddr=127.0.0.1 CPUs=4 RealMemory=8000
PartitionName=short Nodes=localhost MaxTime=2:00:00 Default=YES
END
munged --foreground --force --socket="$dir/munge.socket" --key-file="$dir/munge.key" \
    --pid-file="$dir/munge.pid" --seed-file="$dir/munge.seed" > munge.log 2>&1 &
until [ -S munge.socket ]; do kill -0 $! && sleep 0.05 || exit; done
slurmctld -D > slurmctld.log 2>&1 &
slurmd -D -N localhost > slurmd.log 2>&1 &
echo started
# As the first process of its namespace, the shell must stay to reap the others.
cat
exit
