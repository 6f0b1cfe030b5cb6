# What the scripts of both package families share; `packaging/build` puts it into each.

# Whether there is a systemd to talk to: not in a chroot, not while an image is built.
manager() { [ -d /run/systemd/system ]; }

# A balancer of a release without a state file has its drained servers only in memory.
# When the unit starts, systemd gives its StateDirectory to the service's user.
save_server_state() {
    [ ! -e /var/lib/tocsin-lb ] || return 0
    servers=$(tocsin lb --config.file=/etc/tocsin/lb.yml state) &&
        mkdir -m 750 /var/lib/tocsin-lb &&
        printf '%s\n' "$servers" >/var/lib/tocsin-lb/servers.state
}

# A balancer passes its sockets to the new program, so that no request fails.
hand_over() {
    [ "$1" = tocsin-lb ] && tocsin lb --upgrade --config.file=/etc/tocsin/lb.yml
}

# After an upgrade: what ran runs the new program, unless that would end it. To reload, a unit has its files checked first.
restart_what_ran() {
    manager || return 0
    systemctl daemon-reload || true
    for unit in tocsin-node tocsin-lb; do
        systemctl is-active --quiet "$unit.service" || continue
        [ "$unit" != tocsin-lb ] || save_server_state || echo "warning: drained servers will be in use again" >&2
        if systemctl reload "$unit.service"; then
            hand_over "$unit" || systemctl restart "$unit.service" ||
                echo "warning: $unit did not restart: journalctl -u $unit" >&2
        else
            echo "warning: this version does not accept the configuration of $unit: journalctl -u $unit" >&2
            echo "warning: the old process goes on; mend the file, then: systemctl restart $unit" >&2
        fi
    done
}

stop_all() {
    manager || return 0
    for unit in tocsin-node tocsin-lb; do
        systemctl stop "$unit.service" || true
    done
}

welcome() {
    echo "tocsin: nothing was started. Edit /etc/tocsin/alertmanager.yml (a node) or /etc/tocsin/lb.yml (a balancer),"
    echo "tocsin: or set this host up with: tocsin-setup node|lb --help"
}
