# fish completion for fence_ack_manual; made from the options of the command

complete -c fence_ack_manual -f
complete -c fence_ack_manual -s n -x -a '(clustat --complete victims 2>/dev/null)' -d 'the node to confirm'
complete -c fence_ack_manual -s O -d 'do not ask for confirmation'
complete -c fence_ack_manual -l force -d 'confirm even if the node still answers'
complete -c fence_ack_manual -s V -l version -d 'show the version'
complete -c fence_ack_manual -s h -l help -d 'show this help'
complete -c fence_ack_manual -a '(clustat --complete victims 2>/dev/null)'
