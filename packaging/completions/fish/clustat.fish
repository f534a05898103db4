# fish completion for clustat; made from the options of the command

complete -c clustat -f
complete -c clustat -s i -x -d 'refresh every SECONDS'
complete -c clustat -s l -d 'show services in the long format'
complete -c clustat -s m -x -a '(clustat --complete nodes 2>/dev/null)' -d 'show only this member'
complete -c clustat -s s -x -a '(clustat --complete services 2>/dev/null)' -d 'show only this service'
complete -c clustat -s x -d 'print XML'
complete -c clustat -s o -x -a 'text xml json' -d 'output format'
complete -c clustat -l why -x -a '(clustat --complete services 2>/dev/null)' -d 'explain the state and placement of SERVICE'
complete -c clustat -l what-if-lost -x -a '(clustat --complete nodes 2>/dev/null)' -d 'predict what happens if MEMBER fails'
complete -c clustat -l detection -d 'show how soon a failed node is noticed, and a safe token timeout'
complete -c clustat -s Q -d 'no output; exit code 0 quorate, 1 inquorate'
complete -c clustat -s I -d 'show the ID of this node'
complete -c clustat -s f -d 'ignored, for compatibility'
complete -c clustat -s v -l version -d 'show the version'
complete -c clustat -s h -l help -d 'show this help'
complete -c clustat -a '(clustat --complete nodes 2>/dev/null)'
