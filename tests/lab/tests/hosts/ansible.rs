//! The real `ansible-playbook` with our collection, over ssh from another machine.

use std::fs;
use std::net::SocketAddrV4;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use lab::cluster::{ClusterOptions, SERVICE_ADDRESS, built_programs};
use lab::{Endpoint, Lab, LabOptions, host_name};

const SOON: Duration = Duration::from_secs(300);

const CREATE: &str = "
- hosts: all
  gather_facts: false
  roles:
    - role: ricci.cluster.cluster
      cluster_conf: \"{{ lookup('file', 'cluster.conf') }}\"
      cluster_package_files: \"{{ query('fileglob', 'ricci_*.deb') }}\"
";

const SERVICE: &str = "
- hosts: node1
  gather_facts: false
  tasks:
    - ricci.cluster.service:
        name: '{{ service }}'
        state: '{{ state }}'
        node: '{{ node | default(omit) }}'
        definition: \"{{ lookup('file', file) if file is defined else omit }}\"
";

/// Hosts without our packages, and the folder of the control machine.
struct Site {
    lab: Lab,
    folder: tempfile::TempDir,
}

impl Site {
    fn boot(hosts: usize) -> Self {
        let lab = Lab::create(LabOptions::hosts(hosts).enable("ssh.service")).unwrap();
        let site = Self { lab, folder: tempfile::tempdir().unwrap() };
        let collection = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../packaging/ansible");
        let archives = built_programs().unwrap().join("debian");
        site.control(&format!(
            "ssh-keygen -q -N '' -t ed25519 -f key; mkdir files; ln -s {}/ricci_*.deb files; ansible-galaxy collection install {}",
            archives.display(),
            collection.display()
        ));
        let key = fs::read_to_string(site.path("key.pub")).unwrap();
        for host in 1..=hosts {
            site.lab.put(host, "/root/.ssh/authorized_keys", &key, 0o600).unwrap();
            site.lab.put(host, "/var/www/html/index.html", format!("{}\n", host_name(host)), 0o644).unwrap();
            site.lab
                .sh_ok(
                    Endpoint::Host(host),
                    "dpkg --purge heartbeat-compat pacemaker-compat cluster-witness ricci; rm -rf /etc/cluster",
                )
                .unwrap();
        }
        site.write("create.yml", CREATE);
        site.write("service.yml", SERVICE);
        site
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).unwrap();
    }

    /// The files of a cluster with the first hosts.
    fn declare(&self, options: &ClusterOptions) {
        self.write("cluster.conf", &options.conf(1));
        let line = |host| {
            format!("node{host} ansible_host=10.77.0.{} ansible_python_interpreter=/usr/bin/python3\n", 10 + host)
        };
        self.write("inventory", &(1..=options.hosts).map(line).collect::<String>());
    }

    fn control(&self, script: &str) -> String {
        let script = format!(
            "cd {0}; export HOME={0} LC_ALL=C.UTF-8 ANSIBLE_PIPELINING=1 ANSIBLE_SSH_ARGS='-F none -i key \
             -o StrictHostKeyChecking=no -o UserKnownHostsFile=known'; ({script}) 2>&1 </dev/null | cat",
            self.folder.path().display()
        );
        let done = self.lab.exec_within(SOON, Endpoint::Client, &["bash", "-eo", "pipefail", "-c", &script]).unwrap();
        assert!(done.ok(), "{script}\n{}{}", done.stdout, done.stderr);
        done.stdout
    }

    /// Whether a host has changed, and the output.
    fn play(&self, arguments: &str) -> (bool, String) {
        let said = self.control(&format!("ansible-playbook -i inventory {arguments}"));
        let mut recaps = said.lines().filter(|line| line.contains(" unreachable="));
        (recaps.any(|line| !line.contains(" changed=0 ")), said)
    }

    /// Changes something, and nothing when it is repeated.
    fn play_twice(&self, arguments: &str) {
        for expected in [true, false] {
            let (changed, said) = self.play(arguments);
            assert_eq!(changed, expected, "{said}");
        }
    }

    fn version(&self) -> String {
        self.lab.sh_ok(Endpoint::Host(1), "ccs --getversion").unwrap()
    }
}

#[test]
fn playbook_creates_a_cluster_and_changes_it_only_when_needed() {
    let site = Site::boot(3);
    let mut options = ClusterOptions::web(2);
    site.declare(&options);
    assert!(site.play("create.yml --check").0);
    assert!(!site.lab.sh(Endpoint::Host(1), "test -e /usr/sbin/ccs").unwrap().ok());
    site.play_twice("create.yml");
    let watch = site.lab.watch_address(SERVICE_ADDRESS.parse().unwrap());
    let client = site.lab.poll_http(SocketAddrV4::new(SERVICE_ADDRESS.parse().unwrap(), 80), "/").unwrap();
    let shows = |node: &str| drop(client.wait_page(SystemTime::now(), SOON / 5, |page| page == node).unwrap());
    shows("node1");

    let second = "10.77.0.101";
    let holders = || site.lab.holders(second.parse().unwrap());
    let definition = format!("<service name='second'><ip address='{second}/24'/></service>");
    options.rm += &definition;
    site.declare(&options);
    let version = site.version();
    let (changed, said) = site.play("create.yml --check --diff -v");
    assert!(changed && said.contains("service:second: uninitialized -> started on node2"), "{said}");
    assert!(!said.contains(lab::BMC_PASSWORD), "{said}");
    assert_eq!((site.version(), holders()), (version, vec![]));
    site.play_twice("create.yml");
    assert_eq!(holders(), [2]);

    site.declare(&ClusterOptions::web(3));
    site.play_twice("create.yml");
    let to_third = "service.yml -e 'service=web state=started node=node3'";
    assert!(site.play(&format!("{to_third} --check --diff")).1.contains("started on node1 -> started on node3"));
    shows("node1");
    site.play_twice(to_third);
    shows("node3");
    watch.finish().unwrap();

    site.write("second.xml", &definition);
    for (variables, expected) in [("state=started node=node2 file=second.xml", &[2][..]), ("state=disabled", &[])] {
        site.play_twice(&format!("service.yml -e 'service=second {variables}'"));
        assert_eq!(holders(), expected);
    }
    site.play_twice("service.yml -e 'service=second state=absent'");
}
