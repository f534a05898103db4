# fish completion for fence_node; made from the options of the command

complete -c fence_node -f
complete -c fence_node -s U -d 'unfence the node'
complete -c fence_node -s S -d 'show whether the node is on or off'
complete -c fence_node -s w -d 'fence with the watchdog only, to test it'
complete -c fence_node -s v -d 'show device results; -vv also their arguments'
complete -c fence_node -s e -x -a '0 1' -d '0: run the agents without informing the cluster'
complete -c fence_node -s m -x -d 'with -S: check only this method'
complete -c fence_node -s V -l version -d 'show the version'
complete -c fence_node -s h -l help -d 'show this help'
complete -c fence_node -a '(clustat --complete nodes 2>/dev/null)'
