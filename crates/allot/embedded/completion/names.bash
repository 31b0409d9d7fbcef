
# shellcheck shell=bash
_allot_names() {
    local line=${COMP_LINE:0:COMP_POINT} names name kept
    if ! names=$("${1/#\~/$HOME}" complete -- "$line" 2>/dev/null </dev/null); then
        _allot "$@"
        return
    fi
    compopt +o default +o bashdefault 2>/dev/null
    # Bash replaces only the part of a word after its last colon.
    kept=${line%"$2"}
    kept=${kept##*[ =]}
    COMPREPLY=()
    for name in $names; do
        COMPREPLY+=("${name#"$kept"}")
    done
}
complete -F _allot_names -o bashdefault -o default allot
