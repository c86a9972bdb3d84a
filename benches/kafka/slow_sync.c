// Makes each fsync and fdatasync take 2 ms longer, as on a network disk. `kafka_slow_disk.py` builds and preloads it.
//
// SLOW_SYNC_CONTROL may name a file with two numbers of 64 bits, which other processes can map, too. The first one then
// is the delay in microseconds, and the second one counts the syncs. A missing file is created, with no delay.
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

typedef struct {
    _Atomic int64_t delay_us, n_syncs;
} Control;

static Control *control = &(Control){.delay_us = 2000};

__attribute__((constructor)) static void map_control(void) {
    const char *path = getenv("SLOW_SYNC_CONTROL");
    if (!path) return;
    int fd = open(path, O_RDWR | O_CREAT, 0600);
    if (fd < 0 || ftruncate(fd, sizeof *control) ||
        (control = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0)) == MAP_FAILED) {
        perror(path);
        exit(1);
    }
    close(fd);
}

static int sync_slowly(long call, int fd) {
    int64_t delay_us = control->delay_us;
    control->n_syncs++;
    if (delay_us) usleep(delay_us);
    return syscall(call, fd);
}

int fsync(int fd) { return sync_slowly(SYS_fsync, fd); }

int fdatasync(int fd) { return sync_slowly(SYS_fdatasync, fd); }
