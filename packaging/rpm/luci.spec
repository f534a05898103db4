# Packages for Enterprise Linux 9 and 10. "cargo xtask package --rpm" fills in what stands in ${...}.
#
# rpmbuild compiles the programs without a network, from the crates in the source archive. They need Rust 1.100 or later; where the
# distribution has an older one, install it with rustup and add "--without system_rust".
# --define "programs FOLDER" packages programs that are compiled already.
%bcond_without system_rust

# Cargo strips the programs, and the manual pages are compressed below.
%global debug_package %{nil}
%global _build_id_links none
%global __os_install_post %{nil}

# firewalld rejects its whole configuration if a zone names a service that does not exist. A removed package therefore
# leaves a copy of a service that is in use, and a new installation deletes that copy.
%define keep_firewalld_service() \
if [ $1 -eq 0 ] && grep -qs 'service name="%1"' /etc/firewalld/zones/*.xml /etc/firewalld/policies/*.xml &&\
    [ ! -e /etc/firewalld/services/%1.xml ]; then\
    { cat /usr/lib/firewalld/services/%1.xml; echo '<!-- left by the package -->'; } >/etc/firewalld/services/%1.xml || :\
fi\
%{nil}
# A reload drops the rules that are not permanent, so an upgrade does without it.
%define add_firewalld_service() \
if [ $1 -eq 1 ] && [ -x /usr/bin/firewall-cmd ]; then\
    ! grep -qs 'left by the package' /etc/firewalld/services/%1.xml || rm -f /etc/firewalld/services/%1.xml\
    firewall-cmd --reload --quiet || :\
fi\
%{nil}

Name:           luci
Version:        ${Version}
Release:        ${Release}%{?dist}
Summary:        Web console for high-availability clusters
License:        (MIT OR Apache-2.0) AND OFL-1.1
Packager:       ${Maintainer}
Source0:        luci-%{version}.tar.xz
%if ! 0%{?programs:1}
%if %{with system_rust}
BuildRequires:  cargo >= 1.100
%endif
BuildRequires:  gcc
BuildRequires:  corosynclib-devel >= 3.1
BuildRequires:  pam-devel
%endif
BuildRequires:  checkpolicy
Requires(pre):  shadow-utils
Requires:       systemd

%description
Manages any number of clusters whose nodes run ricci: services, fencing,
configuration versions and events. Install it on a machine outside the
clusters, or on their nodes.

%package -n ricci
Summary:        Cluster node agent, resource group manager and commands
Requires(pre):  shadow-utils
Requires:       systemd
Requires:       corosync >= 3.1
Requires:       resource-agents
Requires:       fence-agents-common
Requires:       iproute
Requires:       nftables
Requires:       procps-ng
Requires:       psmisc
Requires:       rsync
Recommends:     corosync-qdevice
Recommends:     kmod
Recommends:     fence-virt
${Fence agents}

%description -n ricci
Install this package on every cluster node. It contains ricci, the agent that
the web console luci connects to, rgmanager, which runs and recovers services
on top of corosync, and the commands clustat, clusvcadm, ccs and others.

%package -n heartbeat-compat
Summary:        Commands of Heartbeat for clusters with rgmanager
BuildArch:      noarch
Requires:       ricci = %{version}-%{release}
Requires:       logrotate
Conflicts:      heartbeat

%description -n heartbeat-compat
Replaces the package heartbeat on nodes whose cluster was imported from
Heartbeat. It contains hb_standby, hb_takeover and cl_status, the service name
heartbeat, and the log /var/log/ha-log.

%package -n pacemaker-compat
Summary:        Stand-ins for the tools of Pacemaker in clusters with rgmanager
BuildArch:      noarch
Requires:       ricci = %{version}-%{release}

%description -n pacemaker-compat
Links crm_attribute, crm_mon and five more tools into /usr/sbin, for hooks and
scripts that call them outside of a resource agent. Files of Pacemaker stay in
place; the links appear when its tools are removed.

%package -n cluster-witness
Summary:        Witness (quorum device) for high-availability clusters
BuildArch:      noarch
Requires:       corosync-qnetd
Requires:       systemd

%description -n cluster-witness
Sets up corosync-qnetd, and issues the certificates with which luci and ccs
make this machine the quorum device of a cluster. Install it on the machine of
the console, or on any other machine outside the cluster.

%prep
%setup -q

%build
%if ! 0%{?programs:1}
cargo build --offline --locked --profile dist --package ricci --package luci --bins
%endif

%install
compiled=%{?programs}%{!?programs:target/dist}
put() {
    install -D --preserve-timestamps --mode "$1" "$2" "%{buildroot}$3"
}
# Package, folder, programs. Each comes with its manual page and its completions, if it has options.
put_programs() {
    list=%{_topdir}/$1.files folder=$2
    shift 2
    for program; do
        case $program in
        luci | ricci | rgmanager) put 755 "$compiled/$program" "$folder/$program" ;;
        *) ln -s ../libexec/ricci/cluster-commands "%{buildroot}$folder/$program" ;;
        esac
        put 644 "docs/man/$program.8" "%{_mandir}/man8/$program.8"
        gzip -9n "%{buildroot}%{_mandir}/man8/$program.8"
        echo "$folder/$program"
        echo "%{_mandir}/man8/$program.8.gz"
        if [ -f "packaging/completions/bash/$program" ]; then
            put 644 "packaging/completions/bash/$program" "%{_datadir}/bash-completion/completions/$program"
            put 644 "packaging/completions/zsh/_$program" "%{_datadir}/zsh/site-functions/_$program"
            put 644 "packaging/completions/fish/$program.fish" "%{_datadir}/fish/vendor_completions.d/$program.fish"
            echo "%{_datadir}/bash-completion/completions/$program"
            echo "%{_datadir}/zsh/site-functions/_$program"
            echo "%{_datadir}/fish/vendor_completions.d/$program.fish"
        fi
    done >"$list"
}
put 755 "$compiled/cluster-commands" %{_libexecdir}/ricci/cluster-commands
put_programs luci %{_bindir} ${luci programs}
put_programs ricci %{_sbindir} ${ricci programs}
put_programs heartbeat-compat %{_sbindir} ${heartbeat-compat programs}

# SELinux confines /usr/sbin/ricci to what the ricci of RHEL 6 did. In this folder it runs like any other service.
mv %{buildroot}%{_sbindir}/ricci %{buildroot}%{_libexecdir}/ricci/ricci
ln -s ../libexec/ricci/ricci %{buildroot}%{_sbindir}/ricci

mkdir -p %{buildroot}%{_libexecdir}/ricci/pacemaker
for tool in ${crm tools}; do
    ln -s ../cluster-commands %{buildroot}%{_libexecdir}/ricci/pacemaker/$tool
done

for unit in ${units}; do
    put 644 "packaging/systemd/$unit" "/usr/lib/systemd/system/$unit"
done
for service in luci ricci; do
    put 644 "packaging/firewalld/$service.xml" "/usr/lib/firewalld/services/$service.xml"
done
mkdir -p %{buildroot}%{_datadir}/selinux/packages
checkmodule -M -m -C -o %{buildroot}%{_datadir}/selinux/packages/luci_ricci.cil packaging/selinux/luci_ricci.te
put 644 packaging/pam.d/ricci %{_sysconfdir}/pam.d/ricci
for agent in packaging/agents/*; do
    put 755 "$agent" "/usr/lib/ocf/resource.d/ricci/${agent##*/}"
done
put 755 packaging/dlm/fence_dlm %{_libexecdir}/ricci/fence_dlm
put 755 packaging/pacemaker/pacemakerd %{_libexecdir}/ricci/pacemaker/pacemakerd
put 755 packaging/ipmi/ipmitool %{_libexecdir}/ricci/ipmitool
put 755 packaging/drbd/fence_drbd %{_libexecdir}/ricci/fence_drbd
put 755 packaging/drbd/folder_space %{_libexecdir}/ricci/folder_space
for service in corosync dlm; do
    put 644 "packaging/$service/ricci.conf" "/usr/lib/systemd/system/$service.service.d/ricci.conf"
done
put 644 packaging/drbd/ricci.conf /usr/lib/systemd/system/drbd@.service.d/ricci.conf
put 644 packaging/sleep/ricci.conf /usr/lib/systemd/system/sleep.target.d/ricci.conf
put 644 packaging/heartbeat/logrotate.d/heartbeat %{_sysconfdir}/logrotate.d/heartbeat
ln -s rgmanager.service %{buildroot}/usr/lib/systemd/system/heartbeat.service
mkdir -p %{buildroot}%{_bindir} %{buildroot}%{_datadir}/heartbeat
ln -s ../sbin/cl_status %{buildroot}%{_bindir}/cl_status
ln -s ../../sbin/hb_standby ../../sbin/hb_takeover %{buildroot}%{_datadir}/heartbeat/
put 755 packaging/witness/cluster-witness %{_sbindir}/cluster-witness
put 644 packaging/witness/cluster-witness.conf /usr/lib/systemd/system/corosync-qnetd.service.d/cluster-witness.conf
put 644 packaging/witness/cluster-witness.8 %{_mandir}/man8/cluster-witness.8
gzip -9n %{buildroot}%{_mandir}/man8/cluster-witness.8
put 644 packaging/firewalld/cluster-witness.xml /usr/lib/firewalld/services/cluster-witness.xml

%files -f %{_topdir}/luci.files
%license LICENSE static/inter-licence.txt
%doc README.md README.zh-CN.md CHANGELOG.md CONTRIBUTING.md SECURITY.md docs packaging/monitoring
/usr/lib/systemd/system/luci.service
/usr/lib/firewalld/services/luci.xml

%files -n ricci -f %{_topdir}/ricci.files
%license LICENSE
%doc README.md README.zh-CN.md CHANGELOG.md CONTRIBUTING.md SECURITY.md docs
%{_libexecdir}/ricci
/usr/lib/systemd/system/ricci.service
/usr/lib/systemd/system/rgmanager.service
/usr/lib/systemd/system/corosync.service.d
/usr/lib/systemd/system/sleep.target.d
/usr/lib/systemd/system/dlm.service.d
/usr/lib/systemd/system/drbd@.service.d
/usr/lib/firewalld/services/ricci.xml
/usr/lib/ocf/resource.d/ricci
%attr(644, root, root) %{_datadir}/selinux/packages/luci_ricci.cil
%config(noreplace) %{_sysconfdir}/pam.d/ricci

%files -n heartbeat-compat -f %{_topdir}/heartbeat-compat.files
%license LICENSE
%{_bindir}/cl_status
%{_datadir}/heartbeat
/usr/lib/systemd/system/ha-log.service
/usr/lib/systemd/system/heartbeat.service
%config(noreplace) %{_sysconfdir}/logrotate.d/heartbeat

%files -n pacemaker-compat
%license LICENSE

%files -n cluster-witness
%license LICENSE
%{_sbindir}/cluster-witness
%{_mandir}/man8/cluster-witness.8.gz
/usr/lib/systemd/system/cluster-witness.socket
/usr/lib/systemd/system/cluster-witness@.service
/usr/lib/systemd/system/corosync-qnetd.service.d
/usr/lib/firewalld/services/cluster-witness.xml

%pre
getent passwd luci >/dev/null ||
    useradd --system --user-group --home-dir /var/lib/luci --no-create-home --shell /sbin/nologin --comment "Cluster console" luci

%pre -n ricci
# This release cannot work with a member before 0.6.0. A stopped node of any release may be upgraded.
pid=$(systemctl show --value -p MainPID rgmanager 2>/dev/null) || pid=0
if [ "${pid:-0}" != 0 ] && { "/proc/$pid/exe" --version; timeout 20 clustat -o json; } 2>/dev/null |
    grep -Eq '^rgmanager 0\.[0-5]\.|^  "protocol": ([0-9]|1[01]),?$'; then
    echo "Cannot upgrade ricci: a member of this cluster runs a release before 0.6.0." >&2
    echo "Upgrade all nodes to 0.6.0 and reload rgmanager first, or stop rgmanager on all nodes." >&2
    exit 1
fi
# "passwd ricci" sets the password that pairs a console with this node. Nobody can log in with this account.
getent passwd ricci >/dev/null ||
    useradd --system --user-group --home-dir /var/lib/ricci --no-create-home --shell /sbin/nologin --comment "Pairing with luci" ricci

# As the distribution's macros do it: presets decide what is enabled, and an upgrade restarts what runs.
# rgmanager is never restarted: that would move the services away.

%post
if [ $1 -eq 1 ] && [ -x /usr/lib/systemd/systemd-update-helper ]; then
    /usr/lib/systemd/systemd-update-helper install-system-units luci.service || :
fi
%add_firewalld_service luci

%post -n ricci
if [ $1 -eq 1 ] && [ -x /usr/lib/systemd/systemd-update-helper ]; then
    /usr/lib/systemd/systemd-update-helper install-system-units ricci.service rgmanager.service || :
fi
%add_firewalld_service ricci

%post -n heartbeat-compat
# Not by a preset: the log is what the package is installed for.
if [ $1 -eq 1 ]; then
    systemctl --quiet enable ha-log.service || :
fi

%post -n pacemaker-compat
for tool in ${crm tools}; do
    [ -e %{_sbindir}/$tool ] || ln -s ../libexec/ricci/cluster-commands %{_sbindir}/$tool
done

%triggerpostun -n pacemaker-compat -- pacemaker, pacemaker-cli
for tool in ${crm tools}; do
    [ -e %{_sbindir}/$tool ] || ln -s ../libexec/ricci/cluster-commands %{_sbindir}/$tool
done

%preun -n pacemaker-compat
if [ $1 -eq 0 ]; then
    for tool in ${crm tools}; do
        [ "$(readlink %{_sbindir}/$tool)" != ../libexec/ricci/cluster-commands ] || rm %{_sbindir}/$tool
    done
fi

%post -n cluster-witness
# Not by a preset: the quorum device is what the package is installed for. An upgrade restarts nothing.
if [ $1 -eq 1 ]; then
    %{_sbindir}/cluster-witness setup || :
fi
%add_firewalld_service cluster-witness

%preun
%keep_firewalld_service luci
if [ $1 -eq 0 ] && [ -x /usr/lib/systemd/systemd-update-helper ]; then
    /usr/lib/systemd/systemd-update-helper remove-system-units luci.service || :
fi

%preun -n ricci
%keep_firewalld_service ricci
# rgmanager first: it moves the services to other nodes.
if [ $1 -eq 0 ] && [ -x /usr/lib/systemd/systemd-update-helper ]; then
    /usr/lib/systemd/systemd-update-helper remove-system-units rgmanager.service || :
    /usr/lib/systemd/systemd-update-helper remove-system-units ricci.service || :
    rm -f /etc/systemd/system/*.d/zz-rgmanager-guard.conf
fi

%preun -n heartbeat-compat
if [ $1 -eq 0 ] && [ -x /usr/lib/systemd/systemd-update-helper ]; then
    /usr/lib/systemd/systemd-update-helper remove-system-units ha-log.service || :
fi

%preun -n cluster-witness
%keep_firewalld_service cluster-witness
# corosync-qnetd keeps running: clusters may still use it.
if [ $1 -eq 0 ] && [ -x /usr/lib/systemd/systemd-update-helper ]; then
    /usr/lib/systemd/systemd-update-helper remove-system-units cluster-witness.socket || :
fi

%postun
if [ $1 -ge 1 ] && [ -x /usr/lib/systemd/systemd-update-helper ]; then
    /usr/lib/systemd/systemd-update-helper mark-restart-system-units luci.service || :
fi

%postun -n ricci
if [ $1 -ge 1 ] && [ -x /usr/lib/systemd/systemd-update-helper ]; then
    /usr/lib/systemd/systemd-update-helper mark-restart-system-units ricci.service || :
fi
if [ $1 -eq 0 ] && [ -e /etc/selinux/config ] && [ -x /usr/sbin/semodule ]; then
    semodule --priority=200 --remove=luci_ricci >/dev/null || :
fi

%posttrans -n ricci
# At the end, because the same transaction may install the policy. If it fails, the preview of backups still warns.
if [ -e /etc/selinux/config ] && [ -x /usr/sbin/semodule ]; then
    semodule --priority=200 --install=%{_datadir}/selinux/packages/luci_ricci.cil || :
fi

%changelog
* ${Date} ${Maintainer} - ${Version}-${Release}
- New upstream release; see CHANGELOG.md.
