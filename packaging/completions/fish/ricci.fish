# Print an optspec for argparse to handle cmd's options that are independent of any subcommand.
function __fish_ricci_global_optspecs
    string join \n listen= state-dir= conf= corosync-dir= socket= cluster-state-dir= init= run-dir= log-dir= ocf-root= fence-dir= corosync-program= rgmanager-program= corosync-cfgtool= reboot-program= legacy-protocol= package-updates= password-days= boot-id-file= h/help V/version
end

function __fish_ricci_needs_command
    # Figure out if the current invocation already has a command.
    set -l cmd (commandline -opc)
    set -e cmd[1]
    argparse -s (__fish_ricci_global_optspecs) -- $cmd 2>/dev/null
    or return
    if set -q argv[1]
        # Also print the command, so this can be used to figure out what it is.
        echo $argv[1]
        return 1
    end
    return 0
end

function __fish_ricci_using_subcommand
    set -l cmd (__fish_ricci_needs_command)
    test -z "$cmd"
    and return 1
    contains -- $cmd[1] $argv
end

complete -c ricci -n "__fish_ricci_needs_command" -l listen -d 'Address and port to listen on. Without IPv6, the default is 0.0.0.0:11111' -r
complete -c ricci -n "__fish_ricci_needs_command" -l state-dir -d 'Directory for the certificate, paired managers, tokens and pending operations' -r -F
complete -c ricci -n "__fish_ricci_needs_command" -l conf -d 'Cluster configuration file' -r -F
complete -c ricci -n "__fish_ricci_needs_command" -l corosync-dir -d 'Directory of corosync.conf and authkey' -r -F
complete -c ricci -n "__fish_ricci_needs_command" -l socket -d 'Control socket of rgmanager' -r -F
complete -c ricci -n "__fish_ricci_needs_command" -l cluster-state-dir -d 'State directory of rgmanager. Deleted when the node is removed from the cluster' -r -F
complete -c ricci -n "__fish_ricci_needs_command" -l init -d 'How to start and stop corosync and rgmanager. `auto`: with systemd if it is running, otherwise directly' -r -f -a "auto\t''
systemd\t''
direct\t''"
complete -c ricci -n "__fish_ricci_needs_command" -l run-dir -d 'Directory for PID files of daemons started by ricci (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_needs_command" -l log-dir -d 'Directory for the output of daemons started by ricci (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_needs_command" -l ocf-root -d 'Directory that contains `resource.d/<provider>/` with the resource agents' -r -F
complete -c ricci -n "__fish_ricci_needs_command" -l fence-dir -d 'Directory of the fence agents' -r -F
complete -c ricci -n "__fish_ricci_needs_command" -l corosync-program -d 'Path of corosync (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_needs_command" -l rgmanager-program -d 'Path of rgmanager (`--init direct`). Default: rgmanager in the directory of this program, or /usr/sbin/rgmanager' -r -F
complete -c ricci -n "__fish_ricci_needs_command" -l corosync-cfgtool -d 'Path of corosync-cfgtool, which checks whether corosync is ready (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_needs_command" -l reboot-program -d 'Program that reboots this node' -r -F
complete -c ricci -n "__fish_ricci_needs_command" -l legacy-protocol -d 'Also accept the XML protocol of RHEL 6, from clients that do not negotiate an HTTP version' -r -f -a "on\t''
off\t''"
complete -c ricci -n "__fish_ricci_needs_command" -l package-updates -d 'Allow paired managers to update all packages of this node with apt or dnf' -r -f -a "on\t''
off\t''"
complete -c ricci -n "__fish_ricci_needs_command" -l password-days -d 'Days after which the password of the user ricci no longer pairs with a node that is already paired; 0 for never' -r
complete -c ricci -n "__fish_ricci_needs_command" -l boot-id-file -d 'File that contains the boot ID of this node' -r -F
complete -c ricci -n "__fish_ricci_needs_command" -s h -l help -d 'Print help'
complete -c ricci -n "__fish_ricci_needs_command" -s V -l version -d 'Print version'
complete -c ricci -n "__fish_ricci_needs_command" -f -a "serve" -d 'Accept connections from luci and ccs (default)'
complete -c ricci -n "__fish_ricci_needs_command" -f -a "token" -d 'Print a one-time token for pairing, valid for 15 minutes'
complete -c ricci -n "__fish_ricci_needs_command" -f -a "status" -d 'Show the status of this node'
complete -c ricci -n "__fish_ricci_needs_command" -f -a "fingerprint" -d 'Print the SHA-256 fingerprint of this node\'s certificate'
complete -c ricci -n "__fish_ricci_needs_command" -f -a "reindex" -d 'Rebuild the indexes of a replicated PostgreSQL after its locales have changed'
complete -c ricci -n "__fish_ricci_needs_command" -f -a "corosync-conf" -d 'Regenerate corosync.conf from cluster.conf (used before corosync starts)'
complete -c ricci -n "__fish_ricci_needs_command" -f -a "fallback-page" -d 'Serve the fallback page of a load balancer (used by its resource agent)'
complete -c ricci -n "__fish_ricci_needs_command" -f -a "probe-port" -d 'Answer the health checks of a load balancer (used by the resource agent of a probe port)'
complete -c ricci -n "__fish_ricci_needs_command" -f -a "fence-dlm" -d 'Wait until rgmanager has fenced the node that is named on stdin (used by dlm)'
complete -c ricci -n "__fish_ricci_needs_command" -f -a "fence-drbd" -d 'Wait until rgmanager has fenced the other node of a DRBD resource (used by DRBD)'
complete -c ricci -n "__fish_ricci_needs_command" -f -a "compose" -d 'Start, stop or check a project of Docker Compose (used by its resource agent)'
complete -c ricci -n "__fish_ricci_needs_command" -f -a "copy-files" -d 'Mirror a directory (used by `serve`)'
complete -c ricci -n "__fish_ricci_needs_command" -f -a "update-packages" -d 'Run the package update that a manager has requested (used by `serve`)'
complete -c ricci -n "__fish_ricci_needs_command" -f -a "detach" -d 'Run a program as a daemon (used by `serve`)'
complete -c ricci -n "__fish_ricci_needs_command" -f -a "help" -d 'Print this message or the help of the given subcommand(s)'
complete -c ricci -n "__fish_ricci_using_subcommand serve" -l listen -d 'Address and port to listen on. Without IPv6, the default is 0.0.0.0:11111' -r
complete -c ricci -n "__fish_ricci_using_subcommand serve" -l state-dir -d 'Directory for the certificate, paired managers, tokens and pending operations' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand serve" -l conf -d 'Cluster configuration file' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand serve" -l corosync-dir -d 'Directory of corosync.conf and authkey' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand serve" -l socket -d 'Control socket of rgmanager' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand serve" -l cluster-state-dir -d 'State directory of rgmanager. Deleted when the node is removed from the cluster' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand serve" -l init -d 'How to start and stop corosync and rgmanager. `auto`: with systemd if it is running, otherwise directly' -r -f -a "auto\t''
systemd\t''
direct\t''"
complete -c ricci -n "__fish_ricci_using_subcommand serve" -l run-dir -d 'Directory for PID files of daemons started by ricci (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand serve" -l log-dir -d 'Directory for the output of daemons started by ricci (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand serve" -l ocf-root -d 'Directory that contains `resource.d/<provider>/` with the resource agents' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand serve" -l fence-dir -d 'Directory of the fence agents' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand serve" -l corosync-program -d 'Path of corosync (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand serve" -l rgmanager-program -d 'Path of rgmanager (`--init direct`). Default: rgmanager in the directory of this program, or /usr/sbin/rgmanager' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand serve" -l corosync-cfgtool -d 'Path of corosync-cfgtool, which checks whether corosync is ready (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand serve" -l reboot-program -d 'Program that reboots this node' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand serve" -l legacy-protocol -d 'Also accept the XML protocol of RHEL 6, from clients that do not negotiate an HTTP version' -r -f -a "on\t''
off\t''"
complete -c ricci -n "__fish_ricci_using_subcommand serve" -l package-updates -d 'Allow paired managers to update all packages of this node with apt or dnf' -r -f -a "on\t''
off\t''"
complete -c ricci -n "__fish_ricci_using_subcommand serve" -l password-days -d 'Days after which the password of the user ricci no longer pairs with a node that is already paired; 0 for never' -r
complete -c ricci -n "__fish_ricci_using_subcommand serve" -l boot-id-file -d 'File that contains the boot ID of this node' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand serve" -s h -l help -d 'Print help'
complete -c ricci -n "__fish_ricci_using_subcommand token" -l listen -d 'Address and port to listen on. Without IPv6, the default is 0.0.0.0:11111' -r
complete -c ricci -n "__fish_ricci_using_subcommand token" -l state-dir -d 'Directory for the certificate, paired managers, tokens and pending operations' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand token" -l conf -d 'Cluster configuration file' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand token" -l corosync-dir -d 'Directory of corosync.conf and authkey' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand token" -l socket -d 'Control socket of rgmanager' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand token" -l cluster-state-dir -d 'State directory of rgmanager. Deleted when the node is removed from the cluster' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand token" -l init -d 'How to start and stop corosync and rgmanager. `auto`: with systemd if it is running, otherwise directly' -r -f -a "auto\t''
systemd\t''
direct\t''"
complete -c ricci -n "__fish_ricci_using_subcommand token" -l run-dir -d 'Directory for PID files of daemons started by ricci (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand token" -l log-dir -d 'Directory for the output of daemons started by ricci (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand token" -l ocf-root -d 'Directory that contains `resource.d/<provider>/` with the resource agents' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand token" -l fence-dir -d 'Directory of the fence agents' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand token" -l corosync-program -d 'Path of corosync (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand token" -l rgmanager-program -d 'Path of rgmanager (`--init direct`). Default: rgmanager in the directory of this program, or /usr/sbin/rgmanager' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand token" -l corosync-cfgtool -d 'Path of corosync-cfgtool, which checks whether corosync is ready (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand token" -l reboot-program -d 'Program that reboots this node' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand token" -l legacy-protocol -d 'Also accept the XML protocol of RHEL 6, from clients that do not negotiate an HTTP version' -r -f -a "on\t''
off\t''"
complete -c ricci -n "__fish_ricci_using_subcommand token" -l package-updates -d 'Allow paired managers to update all packages of this node with apt or dnf' -r -f -a "on\t''
off\t''"
complete -c ricci -n "__fish_ricci_using_subcommand token" -l password-days -d 'Days after which the password of the user ricci no longer pairs with a node that is already paired; 0 for never' -r
complete -c ricci -n "__fish_ricci_using_subcommand token" -l boot-id-file -d 'File that contains the boot ID of this node' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand token" -s h -l help -d 'Print help'
complete -c ricci -n "__fish_ricci_using_subcommand status" -l listen -d 'Address and port to listen on. Without IPv6, the default is 0.0.0.0:11111' -r
complete -c ricci -n "__fish_ricci_using_subcommand status" -l state-dir -d 'Directory for the certificate, paired managers, tokens and pending operations' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand status" -l conf -d 'Cluster configuration file' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand status" -l corosync-dir -d 'Directory of corosync.conf and authkey' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand status" -l socket -d 'Control socket of rgmanager' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand status" -l cluster-state-dir -d 'State directory of rgmanager. Deleted when the node is removed from the cluster' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand status" -l init -d 'How to start and stop corosync and rgmanager. `auto`: with systemd if it is running, otherwise directly' -r -f -a "auto\t''
systemd\t''
direct\t''"
complete -c ricci -n "__fish_ricci_using_subcommand status" -l run-dir -d 'Directory for PID files of daemons started by ricci (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand status" -l log-dir -d 'Directory for the output of daemons started by ricci (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand status" -l ocf-root -d 'Directory that contains `resource.d/<provider>/` with the resource agents' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand status" -l fence-dir -d 'Directory of the fence agents' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand status" -l corosync-program -d 'Path of corosync (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand status" -l rgmanager-program -d 'Path of rgmanager (`--init direct`). Default: rgmanager in the directory of this program, or /usr/sbin/rgmanager' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand status" -l corosync-cfgtool -d 'Path of corosync-cfgtool, which checks whether corosync is ready (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand status" -l reboot-program -d 'Program that reboots this node' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand status" -l legacy-protocol -d 'Also accept the XML protocol of RHEL 6, from clients that do not negotiate an HTTP version' -r -f -a "on\t''
off\t''"
complete -c ricci -n "__fish_ricci_using_subcommand status" -l package-updates -d 'Allow paired managers to update all packages of this node with apt or dnf' -r -f -a "on\t''
off\t''"
complete -c ricci -n "__fish_ricci_using_subcommand status" -l password-days -d 'Days after which the password of the user ricci no longer pairs with a node that is already paired; 0 for never' -r
complete -c ricci -n "__fish_ricci_using_subcommand status" -l boot-id-file -d 'File that contains the boot ID of this node' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand status" -s h -l help -d 'Print help'
complete -c ricci -n "__fish_ricci_using_subcommand fingerprint" -l listen -d 'Address and port to listen on. Without IPv6, the default is 0.0.0.0:11111' -r
complete -c ricci -n "__fish_ricci_using_subcommand fingerprint" -l state-dir -d 'Directory for the certificate, paired managers, tokens and pending operations' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fingerprint" -l conf -d 'Cluster configuration file' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fingerprint" -l corosync-dir -d 'Directory of corosync.conf and authkey' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fingerprint" -l socket -d 'Control socket of rgmanager' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fingerprint" -l cluster-state-dir -d 'State directory of rgmanager. Deleted when the node is removed from the cluster' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fingerprint" -l init -d 'How to start and stop corosync and rgmanager. `auto`: with systemd if it is running, otherwise directly' -r -f -a "auto\t''
systemd\t''
direct\t''"
complete -c ricci -n "__fish_ricci_using_subcommand fingerprint" -l run-dir -d 'Directory for PID files of daemons started by ricci (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fingerprint" -l log-dir -d 'Directory for the output of daemons started by ricci (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fingerprint" -l ocf-root -d 'Directory that contains `resource.d/<provider>/` with the resource agents' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fingerprint" -l fence-dir -d 'Directory of the fence agents' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fingerprint" -l corosync-program -d 'Path of corosync (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fingerprint" -l rgmanager-program -d 'Path of rgmanager (`--init direct`). Default: rgmanager in the directory of this program, or /usr/sbin/rgmanager' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fingerprint" -l corosync-cfgtool -d 'Path of corosync-cfgtool, which checks whether corosync is ready (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fingerprint" -l reboot-program -d 'Program that reboots this node' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fingerprint" -l legacy-protocol -d 'Also accept the XML protocol of RHEL 6, from clients that do not negotiate an HTTP version' -r -f -a "on\t''
off\t''"
complete -c ricci -n "__fish_ricci_using_subcommand fingerprint" -l package-updates -d 'Allow paired managers to update all packages of this node with apt or dnf' -r -f -a "on\t''
off\t''"
complete -c ricci -n "__fish_ricci_using_subcommand fingerprint" -l password-days -d 'Days after which the password of the user ricci no longer pairs with a node that is already paired; 0 for never' -r
complete -c ricci -n "__fish_ricci_using_subcommand fingerprint" -l boot-id-file -d 'File that contains the boot ID of this node' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fingerprint" -s h -l help -d 'Print help'
complete -c ricci -n "__fish_ricci_using_subcommand reindex" -l listen -d 'Address and port to listen on. Without IPv6, the default is 0.0.0.0:11111' -r
complete -c ricci -n "__fish_ricci_using_subcommand reindex" -l state-dir -d 'Directory for the certificate, paired managers, tokens and pending operations' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand reindex" -l conf -d 'Cluster configuration file' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand reindex" -l corosync-dir -d 'Directory of corosync.conf and authkey' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand reindex" -l socket -d 'Control socket of rgmanager' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand reindex" -l cluster-state-dir -d 'State directory of rgmanager. Deleted when the node is removed from the cluster' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand reindex" -l init -d 'How to start and stop corosync and rgmanager. `auto`: with systemd if it is running, otherwise directly' -r -f -a "auto\t''
systemd\t''
direct\t''"
complete -c ricci -n "__fish_ricci_using_subcommand reindex" -l run-dir -d 'Directory for PID files of daemons started by ricci (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand reindex" -l log-dir -d 'Directory for the output of daemons started by ricci (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand reindex" -l ocf-root -d 'Directory that contains `resource.d/<provider>/` with the resource agents' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand reindex" -l fence-dir -d 'Directory of the fence agents' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand reindex" -l corosync-program -d 'Path of corosync (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand reindex" -l rgmanager-program -d 'Path of rgmanager (`--init direct`). Default: rgmanager in the directory of this program, or /usr/sbin/rgmanager' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand reindex" -l corosync-cfgtool -d 'Path of corosync-cfgtool, which checks whether corosync is ready (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand reindex" -l reboot-program -d 'Program that reboots this node' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand reindex" -l legacy-protocol -d 'Also accept the XML protocol of RHEL 6, from clients that do not negotiate an HTTP version' -r -f -a "on\t''
off\t''"
complete -c ricci -n "__fish_ricci_using_subcommand reindex" -l package-updates -d 'Allow paired managers to update all packages of this node with apt or dnf' -r -f -a "on\t''
off\t''"
complete -c ricci -n "__fish_ricci_using_subcommand reindex" -l password-days -d 'Days after which the password of the user ricci no longer pairs with a node that is already paired; 0 for never' -r
complete -c ricci -n "__fish_ricci_using_subcommand reindex" -l boot-id-file -d 'File that contains the boot ID of this node' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand reindex" -s h -l help -d 'Print help'
complete -c ricci -n "__fish_ricci_using_subcommand corosync-conf" -l listen -d 'Address and port to listen on. Without IPv6, the default is 0.0.0.0:11111' -r
complete -c ricci -n "__fish_ricci_using_subcommand corosync-conf" -l state-dir -d 'Directory for the certificate, paired managers, tokens and pending operations' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand corosync-conf" -l conf -d 'Cluster configuration file' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand corosync-conf" -l corosync-dir -d 'Directory of corosync.conf and authkey' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand corosync-conf" -l socket -d 'Control socket of rgmanager' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand corosync-conf" -l cluster-state-dir -d 'State directory of rgmanager. Deleted when the node is removed from the cluster' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand corosync-conf" -l init -d 'How to start and stop corosync and rgmanager. `auto`: with systemd if it is running, otherwise directly' -r -f -a "auto\t''
systemd\t''
direct\t''"
complete -c ricci -n "__fish_ricci_using_subcommand corosync-conf" -l run-dir -d 'Directory for PID files of daemons started by ricci (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand corosync-conf" -l log-dir -d 'Directory for the output of daemons started by ricci (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand corosync-conf" -l ocf-root -d 'Directory that contains `resource.d/<provider>/` with the resource agents' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand corosync-conf" -l fence-dir -d 'Directory of the fence agents' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand corosync-conf" -l corosync-program -d 'Path of corosync (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand corosync-conf" -l rgmanager-program -d 'Path of rgmanager (`--init direct`). Default: rgmanager in the directory of this program, or /usr/sbin/rgmanager' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand corosync-conf" -l corosync-cfgtool -d 'Path of corosync-cfgtool, which checks whether corosync is ready (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand corosync-conf" -l reboot-program -d 'Program that reboots this node' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand corosync-conf" -l legacy-protocol -d 'Also accept the XML protocol of RHEL 6, from clients that do not negotiate an HTTP version' -r -f -a "on\t''
off\t''"
complete -c ricci -n "__fish_ricci_using_subcommand corosync-conf" -l package-updates -d 'Allow paired managers to update all packages of this node with apt or dnf' -r -f -a "on\t''
off\t''"
complete -c ricci -n "__fish_ricci_using_subcommand corosync-conf" -l password-days -d 'Days after which the password of the user ricci no longer pairs with a node that is already paired; 0 for never' -r
complete -c ricci -n "__fish_ricci_using_subcommand corosync-conf" -l boot-id-file -d 'File that contains the boot ID of this node' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand corosync-conf" -s h -l help -d 'Print help'
complete -c ricci -n "__fish_ricci_using_subcommand fallback-page" -l listen -d 'Address and port to listen on. Without IPv6, the default is 0.0.0.0:11111' -r
complete -c ricci -n "__fish_ricci_using_subcommand fallback-page" -l state-dir -d 'Directory for the certificate, paired managers, tokens and pending operations' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fallback-page" -l conf -d 'Cluster configuration file' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fallback-page" -l corosync-dir -d 'Directory of corosync.conf and authkey' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fallback-page" -l socket -d 'Control socket of rgmanager' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fallback-page" -l cluster-state-dir -d 'State directory of rgmanager. Deleted when the node is removed from the cluster' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fallback-page" -l init -d 'How to start and stop corosync and rgmanager. `auto`: with systemd if it is running, otherwise directly' -r -f -a "auto\t''
systemd\t''
direct\t''"
complete -c ricci -n "__fish_ricci_using_subcommand fallback-page" -l run-dir -d 'Directory for PID files of daemons started by ricci (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fallback-page" -l log-dir -d 'Directory for the output of daemons started by ricci (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fallback-page" -l ocf-root -d 'Directory that contains `resource.d/<provider>/` with the resource agents' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fallback-page" -l fence-dir -d 'Directory of the fence agents' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fallback-page" -l corosync-program -d 'Path of corosync (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fallback-page" -l rgmanager-program -d 'Path of rgmanager (`--init direct`). Default: rgmanager in the directory of this program, or /usr/sbin/rgmanager' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fallback-page" -l corosync-cfgtool -d 'Path of corosync-cfgtool, which checks whether corosync is ready (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fallback-page" -l reboot-program -d 'Program that reboots this node' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fallback-page" -l legacy-protocol -d 'Also accept the XML protocol of RHEL 6, from clients that do not negotiate an HTTP version' -r -f -a "on\t''
off\t''"
complete -c ricci -n "__fish_ricci_using_subcommand fallback-page" -l package-updates -d 'Allow paired managers to update all packages of this node with apt or dnf' -r -f -a "on\t''
off\t''"
complete -c ricci -n "__fish_ricci_using_subcommand fallback-page" -l password-days -d 'Days after which the password of the user ricci no longer pairs with a node that is already paired; 0 for never' -r
complete -c ricci -n "__fish_ricci_using_subcommand fallback-page" -l boot-id-file -d 'File that contains the boot ID of this node' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fallback-page" -s h -l help -d 'Print help'
complete -c ricci -n "__fish_ricci_using_subcommand probe-port" -l listen -d 'Address and port to listen on. Without IPv6, the default is 0.0.0.0:11111' -r
complete -c ricci -n "__fish_ricci_using_subcommand probe-port" -l state-dir -d 'Directory for the certificate, paired managers, tokens and pending operations' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand probe-port" -l conf -d 'Cluster configuration file' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand probe-port" -l corosync-dir -d 'Directory of corosync.conf and authkey' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand probe-port" -l socket -d 'Control socket of rgmanager' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand probe-port" -l cluster-state-dir -d 'State directory of rgmanager. Deleted when the node is removed from the cluster' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand probe-port" -l init -d 'How to start and stop corosync and rgmanager. `auto`: with systemd if it is running, otherwise directly' -r -f -a "auto\t''
systemd\t''
direct\t''"
complete -c ricci -n "__fish_ricci_using_subcommand probe-port" -l run-dir -d 'Directory for PID files of daemons started by ricci (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand probe-port" -l log-dir -d 'Directory for the output of daemons started by ricci (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand probe-port" -l ocf-root -d 'Directory that contains `resource.d/<provider>/` with the resource agents' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand probe-port" -l fence-dir -d 'Directory of the fence agents' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand probe-port" -l corosync-program -d 'Path of corosync (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand probe-port" -l rgmanager-program -d 'Path of rgmanager (`--init direct`). Default: rgmanager in the directory of this program, or /usr/sbin/rgmanager' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand probe-port" -l corosync-cfgtool -d 'Path of corosync-cfgtool, which checks whether corosync is ready (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand probe-port" -l reboot-program -d 'Program that reboots this node' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand probe-port" -l legacy-protocol -d 'Also accept the XML protocol of RHEL 6, from clients that do not negotiate an HTTP version' -r -f -a "on\t''
off\t''"
complete -c ricci -n "__fish_ricci_using_subcommand probe-port" -l package-updates -d 'Allow paired managers to update all packages of this node with apt or dnf' -r -f -a "on\t''
off\t''"
complete -c ricci -n "__fish_ricci_using_subcommand probe-port" -l password-days -d 'Days after which the password of the user ricci no longer pairs with a node that is already paired; 0 for never' -r
complete -c ricci -n "__fish_ricci_using_subcommand probe-port" -l boot-id-file -d 'File that contains the boot ID of this node' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand probe-port" -s h -l help -d 'Print help'
complete -c ricci -n "__fish_ricci_using_subcommand fence-dlm" -l listen -d 'Address and port to listen on. Without IPv6, the default is 0.0.0.0:11111' -r
complete -c ricci -n "__fish_ricci_using_subcommand fence-dlm" -l state-dir -d 'Directory for the certificate, paired managers, tokens and pending operations' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fence-dlm" -l conf -d 'Cluster configuration file' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fence-dlm" -l corosync-dir -d 'Directory of corosync.conf and authkey' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fence-dlm" -l socket -d 'Control socket of rgmanager' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fence-dlm" -l cluster-state-dir -d 'State directory of rgmanager. Deleted when the node is removed from the cluster' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fence-dlm" -l init -d 'How to start and stop corosync and rgmanager. `auto`: with systemd if it is running, otherwise directly' -r -f -a "auto\t''
systemd\t''
direct\t''"
complete -c ricci -n "__fish_ricci_using_subcommand fence-dlm" -l run-dir -d 'Directory for PID files of daemons started by ricci (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fence-dlm" -l log-dir -d 'Directory for the output of daemons started by ricci (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fence-dlm" -l ocf-root -d 'Directory that contains `resource.d/<provider>/` with the resource agents' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fence-dlm" -l fence-dir -d 'Directory of the fence agents' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fence-dlm" -l corosync-program -d 'Path of corosync (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fence-dlm" -l rgmanager-program -d 'Path of rgmanager (`--init direct`). Default: rgmanager in the directory of this program, or /usr/sbin/rgmanager' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fence-dlm" -l corosync-cfgtool -d 'Path of corosync-cfgtool, which checks whether corosync is ready (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fence-dlm" -l reboot-program -d 'Program that reboots this node' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fence-dlm" -l legacy-protocol -d 'Also accept the XML protocol of RHEL 6, from clients that do not negotiate an HTTP version' -r -f -a "on\t''
off\t''"
complete -c ricci -n "__fish_ricci_using_subcommand fence-dlm" -l package-updates -d 'Allow paired managers to update all packages of this node with apt or dnf' -r -f -a "on\t''
off\t''"
complete -c ricci -n "__fish_ricci_using_subcommand fence-dlm" -l password-days -d 'Days after which the password of the user ricci no longer pairs with a node that is already paired; 0 for never' -r
complete -c ricci -n "__fish_ricci_using_subcommand fence-dlm" -l boot-id-file -d 'File that contains the boot ID of this node' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fence-dlm" -s h -l help -d 'Print help'
complete -c ricci -n "__fish_ricci_using_subcommand fence-drbd" -l states -d 'File in which DRBD reports the state of the volumes' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fence-drbd" -l listen -d 'Address and port to listen on. Without IPv6, the default is 0.0.0.0:11111' -r
complete -c ricci -n "__fish_ricci_using_subcommand fence-drbd" -l state-dir -d 'Directory for the certificate, paired managers, tokens and pending operations' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fence-drbd" -l conf -d 'Cluster configuration file' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fence-drbd" -l corosync-dir -d 'Directory of corosync.conf and authkey' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fence-drbd" -l socket -d 'Control socket of rgmanager' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fence-drbd" -l cluster-state-dir -d 'State directory of rgmanager. Deleted when the node is removed from the cluster' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fence-drbd" -l init -d 'How to start and stop corosync and rgmanager. `auto`: with systemd if it is running, otherwise directly' -r -f -a "auto\t''
systemd\t''
direct\t''"
complete -c ricci -n "__fish_ricci_using_subcommand fence-drbd" -l run-dir -d 'Directory for PID files of daemons started by ricci (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fence-drbd" -l log-dir -d 'Directory for the output of daemons started by ricci (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fence-drbd" -l ocf-root -d 'Directory that contains `resource.d/<provider>/` with the resource agents' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fence-drbd" -l fence-dir -d 'Directory of the fence agents' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fence-drbd" -l corosync-program -d 'Path of corosync (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fence-drbd" -l rgmanager-program -d 'Path of rgmanager (`--init direct`). Default: rgmanager in the directory of this program, or /usr/sbin/rgmanager' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fence-drbd" -l corosync-cfgtool -d 'Path of corosync-cfgtool, which checks whether corosync is ready (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fence-drbd" -l reboot-program -d 'Program that reboots this node' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fence-drbd" -l legacy-protocol -d 'Also accept the XML protocol of RHEL 6, from clients that do not negotiate an HTTP version' -r -f -a "on\t''
off\t''"
complete -c ricci -n "__fish_ricci_using_subcommand fence-drbd" -l package-updates -d 'Allow paired managers to update all packages of this node with apt or dnf' -r -f -a "on\t''
off\t''"
complete -c ricci -n "__fish_ricci_using_subcommand fence-drbd" -l password-days -d 'Days after which the password of the user ricci no longer pairs with a node that is already paired; 0 for never' -r
complete -c ricci -n "__fish_ricci_using_subcommand fence-drbd" -l boot-id-file -d 'File that contains the boot ID of this node' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand fence-drbd" -s h -l help -d 'Print help'
complete -c ricci -n "__fish_ricci_using_subcommand compose" -l listen -d 'Address and port to listen on. Without IPv6, the default is 0.0.0.0:11111' -r
complete -c ricci -n "__fish_ricci_using_subcommand compose" -l state-dir -d 'Directory for the certificate, paired managers, tokens and pending operations' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand compose" -l conf -d 'Cluster configuration file' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand compose" -l corosync-dir -d 'Directory of corosync.conf and authkey' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand compose" -l socket -d 'Control socket of rgmanager' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand compose" -l cluster-state-dir -d 'State directory of rgmanager. Deleted when the node is removed from the cluster' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand compose" -l init -d 'How to start and stop corosync and rgmanager. `auto`: with systemd if it is running, otherwise directly' -r -f -a "auto\t''
systemd\t''
direct\t''"
complete -c ricci -n "__fish_ricci_using_subcommand compose" -l run-dir -d 'Directory for PID files of daemons started by ricci (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand compose" -l log-dir -d 'Directory for the output of daemons started by ricci (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand compose" -l ocf-root -d 'Directory that contains `resource.d/<provider>/` with the resource agents' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand compose" -l fence-dir -d 'Directory of the fence agents' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand compose" -l corosync-program -d 'Path of corosync (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand compose" -l rgmanager-program -d 'Path of rgmanager (`--init direct`). Default: rgmanager in the directory of this program, or /usr/sbin/rgmanager' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand compose" -l corosync-cfgtool -d 'Path of corosync-cfgtool, which checks whether corosync is ready (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand compose" -l reboot-program -d 'Program that reboots this node' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand compose" -l legacy-protocol -d 'Also accept the XML protocol of RHEL 6, from clients that do not negotiate an HTTP version' -r -f -a "on\t''
off\t''"
complete -c ricci -n "__fish_ricci_using_subcommand compose" -l package-updates -d 'Allow paired managers to update all packages of this node with apt or dnf' -r -f -a "on\t''
off\t''"
complete -c ricci -n "__fish_ricci_using_subcommand compose" -l password-days -d 'Days after which the password of the user ricci no longer pairs with a node that is already paired; 0 for never' -r
complete -c ricci -n "__fish_ricci_using_subcommand compose" -l boot-id-file -d 'File that contains the boot ID of this node' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand compose" -s h -l help -d 'Print help'
complete -c ricci -n "__fish_ricci_using_subcommand copy-files" -l listen -d 'Address and port to listen on. Without IPv6, the default is 0.0.0.0:11111' -r
complete -c ricci -n "__fish_ricci_using_subcommand copy-files" -l state-dir -d 'Directory for the certificate, paired managers, tokens and pending operations' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand copy-files" -l conf -d 'Cluster configuration file' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand copy-files" -l corosync-dir -d 'Directory of corosync.conf and authkey' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand copy-files" -l socket -d 'Control socket of rgmanager' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand copy-files" -l cluster-state-dir -d 'State directory of rgmanager. Deleted when the node is removed from the cluster' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand copy-files" -l init -d 'How to start and stop corosync and rgmanager. `auto`: with systemd if it is running, otherwise directly' -r -f -a "auto\t''
systemd\t''
direct\t''"
complete -c ricci -n "__fish_ricci_using_subcommand copy-files" -l run-dir -d 'Directory for PID files of daemons started by ricci (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand copy-files" -l log-dir -d 'Directory for the output of daemons started by ricci (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand copy-files" -l ocf-root -d 'Directory that contains `resource.d/<provider>/` with the resource agents' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand copy-files" -l fence-dir -d 'Directory of the fence agents' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand copy-files" -l corosync-program -d 'Path of corosync (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand copy-files" -l rgmanager-program -d 'Path of rgmanager (`--init direct`). Default: rgmanager in the directory of this program, or /usr/sbin/rgmanager' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand copy-files" -l corosync-cfgtool -d 'Path of corosync-cfgtool, which checks whether corosync is ready (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand copy-files" -l reboot-program -d 'Program that reboots this node' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand copy-files" -l legacy-protocol -d 'Also accept the XML protocol of RHEL 6, from clients that do not negotiate an HTTP version' -r -f -a "on\t''
off\t''"
complete -c ricci -n "__fish_ricci_using_subcommand copy-files" -l package-updates -d 'Allow paired managers to update all packages of this node with apt or dnf' -r -f -a "on\t''
off\t''"
complete -c ricci -n "__fish_ricci_using_subcommand copy-files" -l password-days -d 'Days after which the password of the user ricci no longer pairs with a node that is already paired; 0 for never' -r
complete -c ricci -n "__fish_ricci_using_subcommand copy-files" -l boot-id-file -d 'File that contains the boot ID of this node' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand copy-files" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c ricci -n "__fish_ricci_using_subcommand update-packages" -l listen -d 'Address and port to listen on. Without IPv6, the default is 0.0.0.0:11111' -r
complete -c ricci -n "__fish_ricci_using_subcommand update-packages" -l state-dir -d 'Directory for the certificate, paired managers, tokens and pending operations' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand update-packages" -l conf -d 'Cluster configuration file' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand update-packages" -l corosync-dir -d 'Directory of corosync.conf and authkey' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand update-packages" -l socket -d 'Control socket of rgmanager' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand update-packages" -l cluster-state-dir -d 'State directory of rgmanager. Deleted when the node is removed from the cluster' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand update-packages" -l init -d 'How to start and stop corosync and rgmanager. `auto`: with systemd if it is running, otherwise directly' -r -f -a "auto\t''
systemd\t''
direct\t''"
complete -c ricci -n "__fish_ricci_using_subcommand update-packages" -l run-dir -d 'Directory for PID files of daemons started by ricci (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand update-packages" -l log-dir -d 'Directory for the output of daemons started by ricci (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand update-packages" -l ocf-root -d 'Directory that contains `resource.d/<provider>/` with the resource agents' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand update-packages" -l fence-dir -d 'Directory of the fence agents' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand update-packages" -l corosync-program -d 'Path of corosync (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand update-packages" -l rgmanager-program -d 'Path of rgmanager (`--init direct`). Default: rgmanager in the directory of this program, or /usr/sbin/rgmanager' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand update-packages" -l corosync-cfgtool -d 'Path of corosync-cfgtool, which checks whether corosync is ready (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand update-packages" -l reboot-program -d 'Program that reboots this node' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand update-packages" -l legacy-protocol -d 'Also accept the XML protocol of RHEL 6, from clients that do not negotiate an HTTP version' -r -f -a "on\t''
off\t''"
complete -c ricci -n "__fish_ricci_using_subcommand update-packages" -l package-updates -d 'Allow paired managers to update all packages of this node with apt or dnf' -r -f -a "on\t''
off\t''"
complete -c ricci -n "__fish_ricci_using_subcommand update-packages" -l password-days -d 'Days after which the password of the user ricci no longer pairs with a node that is already paired; 0 for never' -r
complete -c ricci -n "__fish_ricci_using_subcommand update-packages" -l boot-id-file -d 'File that contains the boot ID of this node' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand update-packages" -s h -l help -d 'Print help'
complete -c ricci -n "__fish_ricci_using_subcommand detach" -l pid-file -r -F
complete -c ricci -n "__fish_ricci_using_subcommand detach" -l listen -d 'Address and port to listen on. Without IPv6, the default is 0.0.0.0:11111' -r
complete -c ricci -n "__fish_ricci_using_subcommand detach" -l state-dir -d 'Directory for the certificate, paired managers, tokens and pending operations' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand detach" -l conf -d 'Cluster configuration file' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand detach" -l corosync-dir -d 'Directory of corosync.conf and authkey' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand detach" -l socket -d 'Control socket of rgmanager' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand detach" -l cluster-state-dir -d 'State directory of rgmanager. Deleted when the node is removed from the cluster' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand detach" -l init -d 'How to start and stop corosync and rgmanager. `auto`: with systemd if it is running, otherwise directly' -r -f -a "auto\t''
systemd\t''
direct\t''"
complete -c ricci -n "__fish_ricci_using_subcommand detach" -l run-dir -d 'Directory for PID files of daemons started by ricci (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand detach" -l log-dir -d 'Directory for the output of daemons started by ricci (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand detach" -l ocf-root -d 'Directory that contains `resource.d/<provider>/` with the resource agents' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand detach" -l fence-dir -d 'Directory of the fence agents' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand detach" -l corosync-program -d 'Path of corosync (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand detach" -l rgmanager-program -d 'Path of rgmanager (`--init direct`). Default: rgmanager in the directory of this program, or /usr/sbin/rgmanager' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand detach" -l corosync-cfgtool -d 'Path of corosync-cfgtool, which checks whether corosync is ready (`--init direct`)' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand detach" -l reboot-program -d 'Program that reboots this node' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand detach" -l legacy-protocol -d 'Also accept the XML protocol of RHEL 6, from clients that do not negotiate an HTTP version' -r -f -a "on\t''
off\t''"
complete -c ricci -n "__fish_ricci_using_subcommand detach" -l package-updates -d 'Allow paired managers to update all packages of this node with apt or dnf' -r -f -a "on\t''
off\t''"
complete -c ricci -n "__fish_ricci_using_subcommand detach" -l password-days -d 'Days after which the password of the user ricci no longer pairs with a node that is already paired; 0 for never' -r
complete -c ricci -n "__fish_ricci_using_subcommand detach" -l boot-id-file -d 'File that contains the boot ID of this node' -r -F
complete -c ricci -n "__fish_ricci_using_subcommand detach" -s h -l help -d 'Print help'
complete -c ricci -n "__fish_ricci_using_subcommand help; and not __fish_seen_subcommand_from serve token status fingerprint reindex corosync-conf fallback-page probe-port fence-dlm fence-drbd compose copy-files update-packages detach help" -f -a "serve" -d 'Accept connections from luci and ccs (default)'
complete -c ricci -n "__fish_ricci_using_subcommand help; and not __fish_seen_subcommand_from serve token status fingerprint reindex corosync-conf fallback-page probe-port fence-dlm fence-drbd compose copy-files update-packages detach help" -f -a "token" -d 'Print a one-time token for pairing, valid for 15 minutes'
complete -c ricci -n "__fish_ricci_using_subcommand help; and not __fish_seen_subcommand_from serve token status fingerprint reindex corosync-conf fallback-page probe-port fence-dlm fence-drbd compose copy-files update-packages detach help" -f -a "status" -d 'Show the status of this node'
complete -c ricci -n "__fish_ricci_using_subcommand help; and not __fish_seen_subcommand_from serve token status fingerprint reindex corosync-conf fallback-page probe-port fence-dlm fence-drbd compose copy-files update-packages detach help" -f -a "fingerprint" -d 'Print the SHA-256 fingerprint of this node\'s certificate'
complete -c ricci -n "__fish_ricci_using_subcommand help; and not __fish_seen_subcommand_from serve token status fingerprint reindex corosync-conf fallback-page probe-port fence-dlm fence-drbd compose copy-files update-packages detach help" -f -a "reindex" -d 'Rebuild the indexes of a replicated PostgreSQL after its locales have changed'
complete -c ricci -n "__fish_ricci_using_subcommand help; and not __fish_seen_subcommand_from serve token status fingerprint reindex corosync-conf fallback-page probe-port fence-dlm fence-drbd compose copy-files update-packages detach help" -f -a "corosync-conf" -d 'Regenerate corosync.conf from cluster.conf (used before corosync starts)'
complete -c ricci -n "__fish_ricci_using_subcommand help; and not __fish_seen_subcommand_from serve token status fingerprint reindex corosync-conf fallback-page probe-port fence-dlm fence-drbd compose copy-files update-packages detach help" -f -a "fallback-page" -d 'Serve the fallback page of a load balancer (used by its resource agent)'
complete -c ricci -n "__fish_ricci_using_subcommand help; and not __fish_seen_subcommand_from serve token status fingerprint reindex corosync-conf fallback-page probe-port fence-dlm fence-drbd compose copy-files update-packages detach help" -f -a "probe-port" -d 'Answer the health checks of a load balancer (used by the resource agent of a probe port)'
complete -c ricci -n "__fish_ricci_using_subcommand help; and not __fish_seen_subcommand_from serve token status fingerprint reindex corosync-conf fallback-page probe-port fence-dlm fence-drbd compose copy-files update-packages detach help" -f -a "fence-dlm" -d 'Wait until rgmanager has fenced the node that is named on stdin (used by dlm)'
complete -c ricci -n "__fish_ricci_using_subcommand help; and not __fish_seen_subcommand_from serve token status fingerprint reindex corosync-conf fallback-page probe-port fence-dlm fence-drbd compose copy-files update-packages detach help" -f -a "fence-drbd" -d 'Wait until rgmanager has fenced the other node of a DRBD resource (used by DRBD)'
complete -c ricci -n "__fish_ricci_using_subcommand help; and not __fish_seen_subcommand_from serve token status fingerprint reindex corosync-conf fallback-page probe-port fence-dlm fence-drbd compose copy-files update-packages detach help" -f -a "compose" -d 'Start, stop or check a project of Docker Compose (used by its resource agent)'
complete -c ricci -n "__fish_ricci_using_subcommand help; and not __fish_seen_subcommand_from serve token status fingerprint reindex corosync-conf fallback-page probe-port fence-dlm fence-drbd compose copy-files update-packages detach help" -f -a "copy-files" -d 'Mirror a directory (used by `serve`)'
complete -c ricci -n "__fish_ricci_using_subcommand help; and not __fish_seen_subcommand_from serve token status fingerprint reindex corosync-conf fallback-page probe-port fence-dlm fence-drbd compose copy-files update-packages detach help" -f -a "update-packages" -d 'Run the package update that a manager has requested (used by `serve`)'
complete -c ricci -n "__fish_ricci_using_subcommand help; and not __fish_seen_subcommand_from serve token status fingerprint reindex corosync-conf fallback-page probe-port fence-dlm fence-drbd compose copy-files update-packages detach help" -f -a "detach" -d 'Run a program as a daemon (used by `serve`)'
complete -c ricci -n "__fish_ricci_using_subcommand help; and not __fish_seen_subcommand_from serve token status fingerprint reindex corosync-conf fallback-page probe-port fence-dlm fence-drbd compose copy-files update-packages detach help" -f -a "help" -d 'Print this message or the help of the given subcommand(s)'
