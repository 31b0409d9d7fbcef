
function __fish_allot_has_names
    set -g __fish_allot_names (allot complete -- (commandline -cp | string collect) 2>/dev/null </dev/null)
end
complete -c allot -n __fish_allot_has_names -f -a '$__fish_allot_names'
complete -c allot -n __fish_allot_has_names -x -a '$__fish_allot_names' \
    -s n -l namespace -s p -l purpose -l version -l trait -l cluster -l seed -l from -l context
