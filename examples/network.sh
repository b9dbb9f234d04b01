#!/bin/sh
# Runs a network on this machine, for the walk-throughs in docs/papers. Each node is a process of
# `polity up`, with a data directory ./NAME, a log NAME/node.log, and any settings from ./NAME.toml.
set -eu

usage='usage: network.sh found NAME...      found a network: each NAME is an owner and a validator
       network.sh add OWNER NAME...  add machines to the cluster of OWNER
       network.sh start NAME...      start stopped nodes again; a cluster needs its majority
       network.sh stop               stop all nodes in this directory'

fail() {
    printf '%s\n' "$*" >&2
    exit 1
}

# create NAME [SETTING]
create() {
    mkdir -m 700 "$1"
    {
        printf '%s\n' 'network.map_ports = false' "${2-}"
        [ ! -f "$1.toml" ] || cat "$1.toml"
    } > "$1/config.toml"
}

launch() {
    polity up --data "$@" < /dev/null >> "$1/node.log" 2>&1 &
    echo $! > "$1/pid"
}

# wait_for NAME TEXT COMMAND...: waits up to two minutes until that node's answer contains TEXT.
wait_for() {
    node=$1 text=$2 tries=0
    shift 2
    until polity --data "$node" "$@" 2> /dev/null | grep -q "$text"; do
        tries=$((tries + 1))
        if [ $tries -gt 1200 ] || ! kill -0 "$(cat "$node/pid")" 2> /dev/null; then
            fail "$node is not ready. Its log ends with: $(tail -n 5 "$node/node.log")"
        fi
        sleep 0.1
    done
}

found() {
    # The genesis fixes the founders' addresses. All of 127.0.0.0/8 is loopback, so each network
    # takes an address of its own, from the id of this process.
    address=127.$((1 + $$ / 65536)).$(($$ / 256 % 256)).$(($$ % 256))
    port=4900 lines='' demonstration=''
    for name; do
        create "$name"
        port=$((port + 1))
        lines="$lines $(polity --data "$name" key show --name "$name" --address $address \
            --listen /ip4/$address/udp/$port/quic-v1 2>> "$name/node.log" | tail -n 1)"
        # Only a demonstration network lets a node lie on purpose.
        if grep -q '^misbehave' "$name/config.toml"; then demonstration=--demonstration; fi
    done
    report=$(polity found $lines $demonstration 2>&1) || fail "$report"
    for name; do launch "$name" --genesis genesis.polity; done
    for name; do
        wait_for "$name" "\"parties\":$#[,}]" node describe --json
        echo "$name is running"
    done
}

add() {
    owner=$1
    shift
    for name; do
        create "$name" "labels.name = '$name'"
        polity --data "$owner" cluster add > "$name/invitation" 2>> "$name/node.log"
        launch "$name" --join "@$name/invitation" --listen /ip4/127.0.0.1/udp/0/quic-v1
        wait_for "$name" '"at_rest":true' cluster status --json
        wait_for "$owner" "$name" node list --label "name=$name"
        echo "$name is running"
    done
}

start() {
    for name; do launch "$name"; done
    for name; do
        wait_for "$name" '"current":true' cluster status --current --json
        echo "$name is running"
    done
}

stop() {
    for file in */pid; do
        # The exit code 122 means that the node has stopped already.
        report=$(polity --data "${file%/pid}" down --force 2>&1) || [ $? = 122 ] || fail "$report"
    done
}

case ${1-}:$# in
    found:1 | add:[12] | start:1) fail "$usage" ;;
    found:* | add:* | start:* | stop:1) "$@" ;;
    *) fail "$usage" ;;
esac
