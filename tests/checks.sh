# shellcheck shell=bash disable=SC2034
# Shared by tests/run, tests/release and tests/seeds.

# The live tests of CI. They need no host with systemd, no server and no earlier release.
ci_live='test(/^live::(access|admission|agreed_key|callbacks|cman|conflicts|demo|device|errors|faults|groups|identity|logs|modes)::/)
    | test(/^live::(last_quorum|objects|quorum_loss|replicas|stored|transcripts|versions)::/)
    | test(/^live::(fencing|files|history|locks|services)::[^:]+$/)'
# Simulations and searches that take minutes.
searches='test(/(^|::)long::/) - test(/^live::/) - kind(test) | test(/^(planted|run)::every_planted_bug_is_found$/)
    | test(/^key_agreement::tests::no_fault_during_(a_change|its_first_start)_/)
    | test(/^voting::(votes_set_during_a_state_transfer|a_split_during_a_return_.*_of_pcs$)/)
    | test(/random::(a_redundant_network_hides|address_changes_exclude_no_member|busy_hosts_survive)/)
    | test(crash_points::a_deliberate_group_membership_bug) | test(regressions::formerly_failing_seeds_pass)
    | test(crash_points::interrupted_membership_changes) | test(search::seats_that_ignore_the_added_voters)'
# These fill a limit or a file of many megabytes, or outlast a timeout of minutes.
limits='test(large_backups_are_removed_earlier) | test(parsing_needs_linear_time) | test(clients_cannot_exhaust_memory)
    | test(connections_of_guests_above_the_limit) | test(size_is_limited_and_the_end_kept)
    | test(a_read_check_that_hangs_fails_a_start)'
# These need an earlier release, or packages that only tests/release installs.
upgrades='test(/^live::(last_release|packages|upgrades)::/) | binary_id(clusterd::upgrade)'
servers='test(/^runner::tests::servers::/) | binary(stores) & test(long::)'
# Benchmarks, and tests that a script of their own prepares.
by_script='test(/^live::(arm64|files::speed)::/) | test(/^live::(history|life|leases::campaign)::long::drawn/)
    | test(live::leases::speed) | test(/^live::postgresql::(campaign|speed)::/)'
# Everything else is a test of CI, or of the step `hosts`.
ci="not (test(/(^|::)long::/) | test(/^(live|directory)::/) - ($ci_live) | test(page::tests::browser) | test(promtool)
    | test(adopt::prediction) | $limits | $searches | $upgrades | $servers)"
hosts="not ($ci | $searches | $upgrades | $servers | $by_script)"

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

# Starts this command again in the container tree of the tests, unless it runs there.
enter_system() {
    [ "$(id -u)" = 0 ] || { echo "these tests need root; \`cargo test\` runs those that do not" >&2; exit 2; }
    [ -n "${CLUSTER_SYSTEM:-}" ] || exec tests/system "$@"
}

# Installs those of these Debian packages that are missing.
install_packages() {
    local installed package missing=()
    installed=$(dpkg-query --show --showformat='${db:Status-Status} ${Package},${Provides},\n' | sed -n 's/^installed //p' | tr ', ' '\n')
    for package in "$@"; do grep -qxF "$package" <<<"$installed" || missing+=("$package"); done
    [ "${#missing[@]}" != 0 ] || return 0
    # The last run may have been stopped during an installation.
    DEBIAN_FRONTEND=noninteractive dpkg --configure -a &&
        apt-get update -qq &&
        DEBIAN_FRONTEND=noninteractive apt-get install -qqyf --no-install-recommends "${missing[@]}" >/dev/null
}
