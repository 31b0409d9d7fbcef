_allot() {
    local names
    if names=$(${~words[1]} complete -- "${words[1,CURRENT-1]} $PREFIX" 2>/dev/null </dev/null); then
        compset -P '-*='
        compadd -- ${(f)names}
    else
        _allot_flags "$@"
    fi
}
