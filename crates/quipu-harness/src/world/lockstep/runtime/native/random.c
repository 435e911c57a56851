// Random numbers from the seed. The scheduler has its own generator, so the program's draws do not reorder its threads.
#include "shim.h"

#include <sys/random.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

Time clock_offset;

static uint64_t scheduler_state, program_state;

// SplitMix64.
static uint64_t draw(uint64_t *state) {
    uint64_t mixed = *state += 0x9e3779b97f4a7c15;
    mixed = (mixed ^ mixed >> 30) * 0xbf58476d1ce4e5b9;
    mixed = (mixed ^ mixed >> 27) * 0x94d049bb133111eb;
    return mixed ^ mixed >> 31;
}

void seed_generators(uint64_t seed) {
    scheduler_state = draw(&seed);
    program_state = draw(&seed);
    clock_offset = draw(&seed) % MILLISECOND;
}

uint64_t draw_below(uint64_t bound) {
    return draw(&scheduler_state) % bound;
}

void fill_randomly(void *bytes, size_t count) {
    start_once();
    for (size_t index = 0; index < count; index++) ((unsigned char *)bytes)[index] = draw(&program_state);
}

// Recognizes /dev/random and /dev/urandom by their device numbers, however they were opened.
bool is_random_device(int descriptor) {
    struct stat file;
    if (fstat(descriptor, &file) != 0 || !S_ISCHR(file.st_mode)) return false;
    return file.st_rdev == makedev(1, 8) || file.st_rdev == makedev(1, 9);
}

ssize_t getrandom(void *bytes, size_t count, unsigned flags) {
    fill_randomly(bytes, count);
    return count;
}

int getentropy(void *bytes, size_t count) {
    fill_randomly(bytes, count);
    return 0;
}

void arc4random_buf(void *bytes, size_t count) {
    fill_randomly(bytes, count);
}

uint32_t arc4random(void) {
    uint32_t number;
    fill_randomly(&number, sizeof number);
    return number;
}

uint32_t arc4random_uniform(uint32_t bound) {
    return (uint64_t)arc4random() * bound >> 32;
}

// libstdc++'s `std::random_device`, which would ask the processor.
unsigned read_random_device(void *device) __asm__("_ZNSt13random_device9_M_getvalEv");
unsigned read_random_device(void *device) {
    return arc4random();
}
