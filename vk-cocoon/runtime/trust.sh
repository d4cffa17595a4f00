#!/bin/sh
# Adds the egress CA to the trusted roots. vk-cocoon embeds this file and runs it as root IN THE GUEST. See trust_file.h.
BEGIN='# BEGIN Cocoon egress CA' END='# END Cocoon egress CA'
LINK=/etc/cocoon/ca-bundle.crt DEFAULT=/etc/ssl/certs/ca-certificates.crt
NOT_WRITTEN=72 INCOMPLETE=73

# Replaces the block in a file, which may be missing. An unchanged file is not written, since the disk may be full.
put_block() {
    mkdir -p "${1%/*}" && file=$(readlink -f "$1") || return
    others=
    if [ -e "$file" ]; then
        [ -f "$file" ] || return
        [ "$(sed -n "/^$BEGIN\$/,/^$END\$/p" "$file")" != "$block" ] || return 0
        others=$(sed "/^$BEGIN\$/,/^$END\$/d" "$file") || return
    fi
    printf '%s\n' ${others:+"$others"} "$block" >"$file.$$" && mv -f "$file.$$" "$file" && return
    rm -f "$file.$$"
    return 1
}

umask 022
block=$(cat)
case $block in "$BEGIN"*"$END") ;; *) exit $INCOMPLETE ;; esac

mkdir -p /usr/local/share/ca-certificates
for anchors in /usr/local/share/ca-certificates /etc/pki/ca-trust/source/anchors /etc/pki/trust/anchors \
    /etc/ca-certificates/trust-source/anchors; do
    [ ! -d $anchors ] || put_block $anchors/cocoon-egress.crt
done

first=
for bundle in $DEFAULT /etc/pki/tls/certs/ca-bundle.crt /etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem \
    /etc/ssl/ca-bundle.pem /etc/ssl/cert.pem; do
    [ -f "$bundle" ] || continue
    put_block "$bundle" || exit $NOT_WRITTEN
    first=${first:-$bundle}
done
[ -n "$first" ] || put_block $DEFAULT || exit $NOT_WRITTEN
first=${first:-$DEFAULT}
[ "$(readlink $LINK)" != "$first" ] || exit 0
mkdir -p "${LINK%/*}" && ln -sf "$first" $LINK.$$ && mv -f $LINK.$$ $LINK || exit $NOT_WRITTEN
