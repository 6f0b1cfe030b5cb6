# What the scripts of both package families share; `packaging/build` puts it into each.

# Whether there is a systemd to talk to: not in a chroot, not while an image is built.
manager() { [ -d /run/systemd/system ]; }

main_pid() { systemctl show --value -p MainPID "$1.service"; }

# A balancer passes its sockets to the new program, so that no request fails. If the new program
# cannot serve, a restart would only end the working one.
hand_over() {
    old=$(main_pid tocsin-lb)
    systemctl kill --kill-who=main --signal=USR2 tocsin-lb.service || return 1

    for _ in $(seq 75); do
        [ "$(main_pid tocsin-lb)" = "$old" ] || return 0
        sleep 0.2
    done
    return 1
}

keeps_old_program() {
    echo "warning: $1 keeps running the previous version: $2" >&2
    echo "warning: fix the error shown by journalctl -u $1, then run: systemctl restart $1" >&2
}

# After an upgrade, running services get the new program, unless that would end them.
restart_what_ran() {
    manager || return 0
    systemctl daemon-reload || true

    for unit in tocsin-node tocsin-lb; do
        systemctl is-active --quiet "$unit.service" || continue

        # The reload also has the new program check the files.
        if ! systemctl reload "$unit.service"; then
            keeps_old_program "$unit" "its configuration does not load"
        elif [ "$unit" = tocsin-lb ]; then
            hand_over || keeps_old_program "$unit" "the new version did not take over"
        else
            systemctl restart "$unit.service" ||
                echo "warning: $unit did not restart; see: journalctl -u $unit" >&2
        fi
    done
}

# A running firewalld reads new services only at a reload.
load_firewalld_services() {
    manager && systemctl is-active --quiet firewalld.service || return 0
    firewall-cmd --info-service=tocsin-node >/dev/null 2>&1 || firewall-cmd --quiet --reload || true
}

stop_all() {
    manager || return 0
    for unit in tocsin-node tocsin-lb; do
        systemctl stop "$unit.service" || true
    done
}

welcome() {
    echo "tocsin: installed. No service was started. To set up a cluster, see: tocsin site --help"
    echo "tocsin: the install guide is /usr/share/doc/tocsin/manual/getting-started/install.md"
}
