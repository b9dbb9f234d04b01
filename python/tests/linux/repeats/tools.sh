# The shell and its usual tools.
set -eu
before=$(date +%s)
sleep 1
test "$(date +%s)" -gt "$before"
echo "$SRANDOM $$ $(date +%c.%N) $(mktemp) $(nproc) $(uname -a)"
od -An -N8 -tx8 /dev/urandom
od -An -N8 -tx8 </dev/random
tr -dc a-z </dev/urandom | head -c 20
seq 9 | shuf | awk 'BEGIN { srand() } { print $1, rand() }'
cat /proc/cpuinfo /proc/version

mkdir -p made/below
touch made/{q,w,e,r,t,y}
touch -d 2011-11-11 made/old
test "$(date -r made/old +%F)" = 2011-11-11
find made -printf '%p %s %T@\n'
ls -lU --full-time made
tar czf archive.tar.gz made
rm -r made
