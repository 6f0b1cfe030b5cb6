---
# Goes by the time of the last load, so that it also completes an interrupted run.
- name: Reload the service if its files have changed  # noqa: command-instead-of-module
  ansible.builtin.shell: |
    systemctl is-active --quiet {{ unit }} || exit 0
    load={{ runtime_directory }}/load.$(systemctl show --value --property=MainPID {{ unit }})

    if ! {{ must_reload | lower }} && grep -qs loaded "$load"; then
        changed=$(find /etc/tocsin -mindepth 1 ! -name 'cluster.secret*' ! -name '{{ foreign }}*' \
            -cnewer "$load")
        [ -n "$changed" ] || exit 0
    fi

    echo reloading
    systemctl reload {{ unit }} && exit 0

    journalctl --unit={{ unit }} --lines=10 >&2
    {{ after_failure | default('') }}
    exit 1
  register: reload
  changed_when: reload.stdout == 'reloading'
