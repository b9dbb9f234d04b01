// Random numbers that follow from the thread's key. They suit statistics, and are not secret.

#include "preload.h"

#include <string.h>

uint64_t draw(void) {
    struct thread *thread = this_thread();
    return derive(thread->key, DRAW, thread->draws++);
}

void fill_random(void *buffer, size_t size) {
    for (size_t done = 0; done < size; done += sizeof(uint64_t)) {
        uint64_t bits = draw();
        memcpy((char *)buffer + done, &bits, size - done < sizeof bits ? size - done : sizeof bits);
    }
}

EXPORT ssize_t getrandom(void *buffer, size_t size, unsigned flags) {
    // The kernel checks the address and the flags.
    ssize_t filled = KERNEL(SYS_getrandom, (long)buffer, size, flags);
    if (filled > 0)
        fill_random(buffer, filled);
    return filled;
}

EXPORT int getentropy(void *buffer, size_t size) {
    if (size > 256) {
        errno = EIO;
        return -1;
    }
    return getrandom(buffer, size, 0) < 0 ? -1 : 0;
}

EXPORT uint32_t arc4random(void) {
    return draw();
}

// `std::random_device::_M_getval` of libstdc++, which would ask the processor.
ALIAS(_ZNSt13random_device9_M_getvalEv, arc4random);

EXPORT void arc4random_buf(void *buffer, size_t size) {
    fill_random(buffer, size);
}

EXPORT uint32_t arc4random_uniform(uint32_t bound) {
    return (unsigned __int128)draw() * bound >> 64;
}
