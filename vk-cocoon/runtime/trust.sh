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

# Adds a line for each variable that a file does not mention, and succeeds if the file has changed.
# Arguments: the file, its mode if it is new, a function that sets `line`, and a file whose values this one would override.
add_lines() {
    [ -f "$1" ] || [ ! -e "$1" ] || return
    mentioned=$(cat "$1" ${4:+"$4"} 2>/dev/null) lines=
    for name in SSL_CERT_FILE REQUESTS_CA_BUNDLE GIT_SSL_CAINFO NODE_EXTRA_CA_CERTS; do
        case $mentioned in *"$name"*) ;; *) "$3" && lines="$lines$line\\n" ;; esac
    done
    [ -n "$lines" ] && mkdir -p "${1%/*}" && file=$(readlink -f "$1") || return
    { [ ! -e "$file" ] || cp -p "$file" "$file.$$"; } && printf '\n# Cocoon egress CA\n%b' "$lines" >>"$file.$$" &&
        { [ -e "$file" ] || chmod "$2" "$file.$$"; } && mv -f "$file.$$" "$file" && return
    rm -f "$file.$$"
    return 1
}

# With a value, sudo keeps only that value. Otherwise its caller could choose the roots of root's programs.
sudo_line() { line="Defaults env_keep += \"$name=$LINK\""; }
pam_line() { line="$name=$LINK"; }
shell_line() { line="export $name=\"\${$name-$LINK}\""; }
systemd_line() { line="[Manager]\\nDefaultEnvironment=$name=$LINK"; }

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
if [ "$(readlink $LINK)" != "$first" ]; then
    mkdir -p "${LINK%/*}" && ln -sf "$first" $LINK.$$ && mv -f $LINK.$$ $LINK || exit $NOT_WRITTEN
fi

add_lines /etc/sudoers.d/00-cocoon-ca 440 sudo_line
add_lines /etc/environment 644 pam_line /etc/security/pam_env.conf
add_lines /etc/profile.d/00-cocoon-ca.sh 644 shell_line
if add_lines /etc/systemd/system.conf.d/00-cocoon-ca.conf 644 systemd_line /etc/systemd/system.conf &&
    [ -d /run/systemd/system ]; then
    # The node waits 10 s for this script, so a slow reload continues in the background.
    (systemctl daemon-reload 2>&1 &) | timeout 5 cat || true
fi
