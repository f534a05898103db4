//! A value that is interpreted differently from how it looks must produce a finding. Each case makes a hard-to-see
//! change to one value of a valid file.

use model::conf::load;

/// A file without findings.
const SOUND: &str = "<cluster name='c' config_version='5'>
<cman port='5405' wait_for_all='0'/><totem token='3000' rrp_mode='active' join='60'><interface ringnumber='0' knet_link_priority='2'/></totem>
<fence_daemon post_join_delay='6' post_fail_delay='2' require_witness='1'/>
<logging debug='on' syslog_priority='notice'><logging_daemon name='corosync' debug='off' to_logfile='no'/></logging>
<qdevice host='witness.example.com' algorithm='lms' tie_breaker='highest' tls='off'/>
<clusternodes>
<clusternode name='n1' nodeid='1' votes='1'><altname name='m1'/><fence><method name='m'><device name='ipmi' port='1'/></method></fence></clusternode>
<clusternode name='n2' nodeid='2' votes='1'><altname name='m2'/><fence><method name='m'><device name='ipmi' port='2'/></method></fence></clusternode>
<clusternode name='n3' nodeid='3' votes='1'><altname name='m3'/><fence><method name='m'><device name='ipmi' port='3'/></method></fence></clusternode>
</clusternodes>
<fencedevices><fencedevice name='ipmi' agent='fence_apc' ipaddr='192.0.2.9' login='apc'/></fencedevices>
<rm log_level='7' watchdog='/dev/watchdog' quorum_loss_reboot='2m'>
<failoverdomains><failoverdomain name='east' ordered='1' restricted='1' nofailback='1'><failoverdomainnode name='n1' priority='1'/>\
<failoverdomainnode name='n2' priority='2'/></failoverdomain></failoverdomains>
<connectivity action='watch' interval='3'><target name='router' address='192.0.2.254'/></connectivity>
<resources><ip address='10.0.0.1/24' monitor_link='0'/>
<fs name='data' device='/dev/vg/data' mountpoint='/srv' fstype='ext4' options='noatime' force_unmount='1' self_fence='1' force_fsck='1'/></resources>
<service name='web' domain='east' autostart='0' exclusive='1'
 recovery='relocate' max_restarts='2' restart_expire_time='5m' depend='service:db'
 depend_mode='soft' targets='router'>
<ip ref='10.0.0.1/24'/><fs ref='data' __independent_subtree='1' __max_restarts='3' __restart_expire_time='1h'>
<script name='s' file='/etc/init.d/s'><action name='status' depth='10' interval='30' timeout='20'/></script></fs></service>
<service name='db'><netfs name='n' host='filer' export='/x' mountpoint='/x' fstype='nfs4'/>\
<systemd name='u' unit='postgresql'/><apache name='a' config_file='/etc/a.conf'/></service>
<vm name='guest' xmlfile='/etc/guest.xml' migrate='pause' use_virsh='1'/>
</rm>
</cluster>";

#[test]
fn white_space_around_a_value_changes_nothing_without_a_finding() {
    let sound = load(SOUND);
    assert!(sound.findings.is_empty(), "{:#?}", sound.findings);
    let mut silent = Vec::new();
    let quotes: Vec<usize> = SOUND.match_indices('\'').map(|(at, _)| at).collect();
    for value in quotes.as_chunks::<2>().0 {
        for (at, space) in [(value[0] + 1, " "), (value[1], " "), (value[1], "&#10;"), (value[1], "\u{a0}")] {
            let changed = load(&format!("{}{space}{}", &SOUND[..at], &SOUND[at..]));
            if changed.findings.is_empty() && changed.conf != sound.conf {
                let start = SOUND[..value[0]].rfind(' ').unwrap_or_default();
                silent.push(format!("{}{space:?}", &SOUND[start..=value[1]]));
            }
        }
    }
    assert!(silent.is_empty(), "read otherwise without a finding: {silent:#?}");
}
