// Prepares the process before the program's own code runs, and saves its log when it ends.
#include "shim.h"

#include <signal.h>
#include <sys/auxv.h>
#include <sys/personality.h>

static bool has_started;

// `abort` raises the signal again after this handler.
static void handle_abort(int signal) {
    finish_log();
    raise(signal);
}

void start_once(void) {
    if (has_started) return;
    has_started = true;
    adopt_main_thread();
    seed_generators(open_link());
    replace_standard_streams();
    sigaction(SIGABRT, &(struct sigaction){.sa_handler = handle_abort, .sa_flags = SA_RESETHAND}, NULL);
}

// Executes the program again with fixed addresses, because some hash tables take their seed from an address. Returns if
// the addresses are fixed already, or if a container forbids that.
static void fix_addresses(char **arguments, char **environment) {
    const unsigned long query = 0xffffffff;
    int persona = personality(query);
    if (persona == -1 || (persona & ADDR_NO_RANDOMIZE) || getauxval(AT_SECURE)) return;
    personality(persona | ADDR_NO_RANDOMIZE);
    if (personality(query) == persona) return;
    REAL(syscall)(SYS_execve, getauxval(AT_EXECFN), arguments, environment);
}

// The shim is linked with `-z initfirst`, so this runs before libstdc++ binds `std::cin` to `stdin`.
__attribute__((constructor)) static void load(int count, char **arguments, char **environment) {
    if (!has_started) fix_addresses(arguments, environment);
    start_once();
}

__attribute__((destructor)) static void unload(void) {
    finish_log();
}
