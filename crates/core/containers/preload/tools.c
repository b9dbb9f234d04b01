// Recognizes the programs that need more than the file times which all others see.

#include "preload.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

// Without this option, rsync compares whole seconds. A later option of the caller replaces it.
#define EXACT_TIMES "--modify-window=-1"

bool is_make;
bool is_build_tool;

static bool is_named(const char *path, const char *name) {
    return path && strcmp(basename(path), name) == 0;
}

// The script or module that Python runs.
static const char *python_program(char **args) {
    if (strncmp(basename(*args), "python", strlen("python")) != 0)
        return NULL;
    do
        args++;
    while (*args && **args == '-');
    return *args;
}

static void restart_rsync(int count, char **args, char **variables) {
    char *longer[count + 2];
    longer[0] = args[0];
    longer[1] = EXACT_TIMES;
    memcpy(longer + 2, args + 1, count * sizeof *args);
    execve("/proc/self/exe", longer, variables);
    perror("polity: cannot start rsync with " EXACT_TIMES);
    _exit(127);
}

CONSTRUCTOR void recognize_tool(int count, char **args, char **variables) {
    if (count == 0)
        return;
    is_make = is_named(*args, "make") || is_named(*args, "gmake");
    is_build_tool =
        is_make || is_named(*args, "ninja") || is_named(python_program(args), "snakemake");
    if (is_named(*args, "rsync") && count > 2 && strcmp(args[1], EXACT_TIMES) != 0)
        restart_rsync(count, args, variables);
}
