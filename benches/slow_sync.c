// Makes each fsync and fdatasync take 2 ms longer, as on a network disk. `kafka_slow_disk.py` builds and preloads it.
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <unistd.h>

enum { DELAY_US = 2000 };

int fsync(int fd) {
    usleep(DELAY_US);
    return syscall(SYS_fsync, fd);
}

int fdatasync(int fd) {
    usleep(DELAY_US);
    return syscall(SYS_fdatasync, fd);
}
