# Makes NAME.crt and NAME.key in the working directory. A certificate is followed by its issuers.
set -eu
key="ec -pkeyopt ec_paramgen_curve:prime256v1"
days=2

# NAME COMMON-NAME ISSUER [EXTENSION...]. Without extensions, OpenSSL 3.0 makes version 1.
issue() {
    name=$1 issuer=$3 options="-CA $3.crt -CAkey $3.key -CAcreateserial"
    [ "$name" != "$issuer" ] || options="-signkey $name.key"
    openssl req -new -newkey $key -nodes -keyout "$name.key" -subj "/CN=$2" -out request
    shift 3
    printf '%s\n' "$@" >extensions
    [ $# = 0 ] || options="$options -extfile extensions"
    openssl x509 -req -in request -days "$days" $options ${digest-} -out "$name.crt"
    [ "$name" = "$issuer" ] || cat "$issuer.crt" >>"$name.crt"
}

authority=basicConstraints=critical,CA:TRUE
(key=rsa:2048; issue ca ca ca $authority; issue plain localhost ca)
issue client ann ca
[ "${1-}" = all ] || exit 0

issue modern other ca subjectAltName=DNS:localhost
issue common-name localhost ca basicConstraints=CA:FALSE
issue address 127.0.0.1 ca
issue wildcard '*.db.test' ca
issue self localhost self $authority
issue plain-self localhost plain-self
issue other-name other ca
issue other-self other other-self $authority
issue overridden localhost ca subjectAltName=DNS:other
issue for-clients localhost ca extendedKeyUsage=clientAuth
issue critical localhost ca 1.2.3.4=critical,ASN1:NULL
(digest=-sha1; issue sha1 localhost ca)
(key=rsa:2048; issue namesake ca namesake $authority)
issue middle middle ca $authority,pathlen:0
issue too-deep too-deep middle $authority
issue server server ca basicConstraints=CA:FALSE
issue no-signer no-signer ca $authority keyUsage=digitalSignature
issue constrained constrained ca $authority 'nameConstraints=permitted;IP:10.0.0.0/255.0.0.0,permitted;DNS:test'
issue outside 127.0.0.1 constrained basicConstraints=CA:FALSE
(
    days=-1
    issue expired localhost ca
    issue expired-self localhost expired-self $authority
    issue expired-ca expired-ca expired-ca $authority
    issue expired-middle expired-middle ca $authority
)
for parent in middle too-deep server client no-signer namesake expired-ca expired-middle; do
    issue "below-$parent" localhost "$parent"
done
for parent in server expired-ca; do
    issue "modern-below-$parent" localhost "$parent" subjectAltName=DNS:localhost
done

# Only `openssl ca` takes a start date.
issue future localhost ca
printf '[own]\ndatabase=index\nserial=ca.srl\n[names]\ncommonName=supplied\n' >config
touch index
openssl ca -batch -config config -name own -policy names -md sha256 -outdir . \
    -cert ca.crt -keyfile ca.key -in request -out future.crt \
    -startdate 20990101000000Z -enddate 20990102000000Z
