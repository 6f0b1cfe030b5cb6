# Packs the tree that packaging/build has staged; the scripts and the changelog are appended by it.
%global debug_package %{nil}
%global __os_install_post %{nil}
%global _build_id_links none
# Debian's rpm has other places than the families that install the package.
%global _unitdir /usr/lib/systemd/system
%global _prefix /usr
%global _sysconfdir /etc
%global _mandir /usr/share/man

Name: tocsin
Version: @VERSION@
Release: @REVISION@
Summary: Alert notifications that survive machines
License: Apache-2.0
URL: @HOMEPAGE@
Packager: @MAINTAINER@
Group: Applications/System
Requires: /bin/kill
Suggests: ansible-core
Suggests: logrotate
Requires(pre): /usr/sbin/useradd
Requires(pre): /usr/sbin/groupadd

%description
Tocsin is a drop-in for a cluster of Prometheus Alertmanagers and for the
balancer in front of it. Its nodes share alerts, silences and the notification
log, so that an accepted alert is notified once, whichever machine fails.
The package holds the node, the balancer with its dashboard, the command line
tool, and the setup command.

%package compat
Summary: Alertmanager's names for Tocsin
BuildArch: noarch
Group: Applications/System
Requires: tocsin
Conflicts: prometheus-alertmanager
Conflicts: alertmanager
Conflicts: golang-github-prometheus-alertmanager
Provides: prometheus-alertmanager = %{version}

%description compat
Programs and units under the names that Prometheus Alertmanager has:
alertmanager, prometheus-alertmanager and amtool, as links to Tocsin.

%install
mkdir -p %{buildroot}
cp -a %{staged}/. %{buildroot}/

%files
%defattr(-,root,root)
/usr/bin/tocsin
/usr/sbin/tocsin-setup
%{_unitdir}/tocsin-node.service
%{_unitdir}/tocsin-lb.service
/usr/lib/sysusers.d/tocsin.conf
/usr/lib/tmpfiles.d/tocsin.conf
/usr/lib/firewalld/services/tocsin-node.xml
/usr/lib/firewalld/services/tocsin-lb.xml
%dir %attr(0750,root,tocsin) /etc/tocsin
%dir %attr(0750,root,tocsin) /etc/tocsin/templates
%config(noreplace) %attr(0640,root,tocsin) /etc/tocsin/alertmanager.yml
%config(noreplace) %attr(0640,root,tocsin) /etc/tocsin/lb.yml
%config(noreplace) /etc/sysconfig/tocsin-node
%config(noreplace) /etc/sysconfig/tocsin-lb
%config(noreplace) /etc/logrotate.d/tocsin
%config(noreplace) /etc/ufw/applications.d/tocsin
%{_mandir}/man1/tocsin*.1.gz
%{_mandir}/man5/tocsin*.5.gz
%{_mandir}/man8/tocsin*.8.gz
/usr/share/bash-completion/completions/tocsin
/usr/share/zsh/site-functions/_tocsin
/usr/share/fish/vendor_completions.d/tocsin.fish
/usr/share/tocsin
/usr/share/ansible/collections/ansible_collections/tocsin
%doc /usr/share/doc/tocsin
%license /usr/share/licenses/tocsin

%files compat
%defattr(-,root,root)
/usr/bin/alertmanager
/usr/bin/prometheus-alertmanager
/usr/bin/amtool
%{_unitdir}/alertmanager.service
%{_unitdir}/prometheus-alertmanager.service
%{_mandir}/man1/alertmanager.1.gz
%{_mandir}/man1/prometheus-alertmanager.1.gz
%{_mandir}/man1/amtool.1.gz
/usr/share/bash-completion/completions/amtool
/usr/share/bash-completion/completions/alertmanager
/usr/share/fish/vendor_completions.d/amtool.fish
/usr/share/fish/vendor_completions.d/alertmanager.fish
