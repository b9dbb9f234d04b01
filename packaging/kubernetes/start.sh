#!/bin/sh
# Starts the node of a pod. Only the first start needs an invitation.
set -eu
umask 077
mkdir -p "$POLITY_DATA"

# Kubernetes may open all files of a volume to `fsGroup`, and a node refuses keys that others can read.
if [ -n "$(find "$POLITY_DATA" -maxdepth 1 -name '*.key' -perm /077)" ]; then
    chmod -R go-rwx "$POLITY_DATA"
fi

{
    echo "labels.name = \"$POD_NAME\""
    # A byte order mark is valid only at the start of a file.
    LC_ALL=C sed '1s/^\xEF\xBB\xBF//' /etc/polity/config.toml
} > "$POLITY_DATA/config.toml"

case $POD_IP in
    *:*) version=6 ;;
    *) version=4 ;;
esac
set --
for port in udp/4870/quic-v1 tcp/4870; do
    set -- "$@" --listen "/ip$version/$POD_IP/$port" --announce "/dns$version/$POD_DNS_NAME/$port"
done

# A node writes its api.token only after it has joined.
if [ ! -e "$POLITY_DATA/api.token" ]; then
    invitation=/run/invitations/$POD_NAME
    if [ ! -s "$invitation" ]; then
        echo "error: the Secret polity-invitations has no invitation for $POD_NAME" >&2
        echo "  add a line from 'polity invite --mine' under the key $POD_NAME" >&2
        exit 125
    fi
    set -- "$@" --join "@$invitation"
fi
exec polity up "$@"
