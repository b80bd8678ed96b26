# Functions of the set-up scripts. With AUTO_INSTALL=0 the scripts install neither system packages nor Java.

log_info() { echo "tocsin: $1" >&2; }
fail() { log_info "$1"; exit 1; }
may_install() { [ "${AUTO_INSTALL:-1}" = 1 ]; }
is_on_path() { command -v "$1" >/dev/null 2>&1; }

# Installs a Debian package: as root at once, in a terminal after a question, and otherwise not at all.
# Usage: apt_install PACKAGE
apt_install() {
    may_install && is_on_path apt-get || return 1
    # The update fails if any one repository is broken, which need not be the package's.
    commands="apt-get update; apt-get install --yes --no-install-recommends $1"
    if [ "$(id -u)" -eq 0 ]; then
        log_info "running: $commands"
        as_root=env
    elif [ -t 0 ] && [ -t 2 ] && is_on_path sudo; then
        log_info "$1 is missing; this installs it: $commands"
        printf 'tocsin: run that with sudo? [y/N] ' >&2
        read -r answer || return 1
        case $answer in [yY] | [yY][eE][sS]) as_root="sudo env" ;; *) return 1 ;; esac
    else
        return 1
    fi
    $as_root DEBIAN_FRONTEND=noninteractive sh -c "$commands" >&2
}
