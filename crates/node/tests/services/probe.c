// Shows what a shell cannot: the address of each caller, or how some system calls fail.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <linux/netlink.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

// Answers HTTP on port 8080 of loopback.
static int serve(int family) {
    struct sockaddr_in v4 = {AF_INET, htons(8080), {htonl(INADDR_LOOPBACK)}};
    struct sockaddr_in6 v6 = {AF_INET6, htons(8080), 0, IN6ADDR_LOOPBACK_INIT};
    void *address = family == AF_INET ? (void *)&v4 : &v6;
    void *ip = family == AF_INET ? (void *)&v4.sin_addr : &v6.sin6_addr;
    socklen_t size = family == AF_INET ? sizeof v4 : sizeof v6;
    int listener = socket(family, SOCK_STREAM, 0);
    if (bind(listener, address, size) || listen(listener, 16)) return 1;
    for (;;) {
        char text[4096];
        struct pollfd caller = {accept(listener, address, &size), POLLIN};
        if (poll(&caller, 1, -1) > 0 && read(caller.fd, text, sizeof text) > 0)
            dprintf(caller.fd, "HTTP/1.0 200 OK\r\n\r\n%s\n", inet_ntop(family, ip, text, sizeof text));
        close(caller.fd);
    }
}

static void show(long result) { puts(result < 0 ? strerrorname_np(errno) : "ok"); }

int main(int count, char **arguments) {
    if (count > 1) return serve(strcmp(arguments[1], "6") ? AF_INET : AF_INET6);
    show(socket(AF_NETLINK, SOCK_RAW, NETLINK_ROUTE));
    show(socket(AF_NETLINK, SOCK_RAW, NETLINK_AUDIT));
    show(socket(AF_PACKET, SOCK_RAW, 0));
    show(syscall(SYS_fsmount, -1, 0, 0));
    show(syscall(SYS_fsconfig, -1, 0, 0, 0, 0));
    show(syscall(SYS_mount_setattr, -1, 0, 0, 0, 0));
}
