# shellcheck shell=bash
# Functions for the scripts of the suites `commit` and `libraries`. `tests/run` sets LISTED_TESTS.

failed=()
# Runs a check, and continues after a failure, so that one run reports all of them.
check() {
    printf '\n== %s (after %d s)\n' "$1" "$SECONDS"
    "${@:2}" || failed+=("$1")
}

# Ends the script, with status 1 if a check has failed.
finish() {
    printf '\n== the end (after %d s)\n' "$SECONDS"
    [ "${#failed[@]}" = 0 ] || { printf 'FAILED: %s\n' "${failed[@]}"; exit 1; }
    exit 0
}

# Takes the options of cargo that select the packages.
every_test_has_a_suite() {
    local others
    others=$(cargo nextest list --cargo-quiet --tests --message-format=oneline -E "not ($LISTED_TESTS)" "$@") || return 1
    [ -z "$others" ] || { printf 'No row of tests/suites.toml selects these tests:\n%s\n' "$others"; return 1; }
}
