// System calls for programs without a C library.

#pragma once
#define _GNU_SOURCE

#include <errno.h>
#include <stddef.h>
#include <sys/syscall.h>

#define KERNEL(number, ...) kernel(number, (const long[6]){__VA_ARGS__})
#define ENTRY __attribute__((force_align_arg_pointer)) _Noreturn void _start(void)

// Returns the negative number of an error.
static long kernel(long number, const long args[6]) {
    register long fourth __asm__("r10") = args[3];
    register long fifth __asm__("r8") = args[4];
    register long sixth __asm__("r9") = args[5];
    __asm__ volatile("syscall"
                     : "+a"(number)
                     : "D"(args[0]), "S"(args[1]), "d"(args[2]), "r"(fourth), "r"(fifth), "r"(sixth)
                     : "rcx", "r11", "memory");
    return number;
}

// The compiler calls this to clear arrays.
void *memset(void *start, int byte, size_t size) {
    for (volatile char *at = start; size--;)
        *at++ = byte;
    return start;
}
