# Debian's programs in packages with the names and paths of Enterprise Linux. An upgrade restarts what it restarts there:
# systemd executes itself again, httpd and smb restart, and corosync keeps running.
%global debug_package %{nil}
%global _build_id_links none
%global __os_install_post %{nil}
%global _binary_payload w.ufdio
%global units /usr/lib/systemd/system

Name:           %{package_name}-source
Version:        1
Release:        %{release}
Summary:        Programs of Debian
License:        Various
%description

%package -n systemd
Version:        252
Summary:        systemd of Debian
AutoReqProv:    no
Provides:       system-release(releasever) = 9
Provides:       /bin/sh
%description -n systemd

%package -n corosync
Version:        3.1.7
Summary:        corosync of Debian
AutoReqProv:    no
%description -n corosync

%package -n httpd
Version:        2.4
Summary:        Apache of Debian
AutoReqProv:    no
%description -n httpd

%package -n samba
Version:        4.17
Summary:        Samba of Debian
AutoReqProv:    no
%description -n samba

%install
cd %{buildroot}
cp --parents /usr/lib/systemd/systemd /usr/lib/systemd/systemd-journald /usr/bin/systemctl .
install %{_sourcedir}/systemd-update-helper.sh usr/lib/systemd/systemd-update-helper
cp --parents /usr/sbin/corosync %{units}/corosync.service /usr/sbin/smbd /etc/samba/smb.conf .
mkdir -p var/log/cluster var/log/httpd etc/httpd/conf.d usr/lib64/httpd/modules
install -m 644 %{_sourcedir}/httpd.service %{_sourcedir}/smb.service .%{units}
install -D -m 644 %{_sourcedir}/httpd.conf etc/httpd/conf/httpd.conf
for module in mpm_event authz_core dir alias; do
    cp /usr/lib/apache2/modules/mod_$module.so usr/lib64/httpd/modules
done
ln -s ../../usr/lib64/httpd/modules etc/httpd/modules
ln -s ../../var/log/httpd etc/httpd/logs
# Debian's paths are compiled into the program.
install -D /usr/sbin/apache2 usr/libexec/httpd/httpd
printf '#!/bin/sh\nexec /usr/libexec/httpd/httpd -d /etc/httpd -f conf/httpd.conf "$@"\n' >usr/sbin/httpd
chmod 755 usr/sbin/httpd

%files -n systemd
/usr/bin/systemctl
/usr/lib/systemd/systemd
/usr/lib/systemd/systemd-journald
/usr/lib/systemd/systemd-update-helper

%files -n corosync
/usr/sbin/corosync
%{units}/corosync.service
%dir /var/log/cluster

%files -n httpd
%dir /etc/httpd
%dir /etc/httpd/conf
%dir /etc/httpd/conf.d
%config(noreplace) /etc/httpd/conf/httpd.conf
/etc/httpd/logs
/etc/httpd/modules
/usr/lib64/httpd
/usr/libexec/httpd
/usr/sbin/httpd
%{units}/httpd.service
%dir /var/log/httpd

%files -n samba
%dir /etc/samba
%config(noreplace) /etc/samba/smb.conf
/usr/sbin/smbd
%{units}/smb.service

%postun -n systemd
[ $1 -eq 0 ] || systemctl daemon-reexec

%transfiletriggerin -n systemd -- %{units}
systemctl daemon-reload

%transfiletriggerpostun -n systemd -- %{units}
systemctl daemon-reload
systemctl reload-or-restart --marked

%posttrans -n httpd
systemctl try-restart --no-block httpd.service

%postun -n samba
[ $1 -eq 0 ] || /usr/lib/systemd/systemd-update-helper mark-restart-system-units smb.service
