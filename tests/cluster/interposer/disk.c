/* Disk fault injection with LD_PRELOAD, switched by marker files while the process runs.
 *
 * While the file named by THRONG_DISK_HOLD exists, every sync blocks, so a process that is killed meanwhile has synced nothing
 * since. While the file named by THRONG_DISK_FULL exists, writes to regular files fail with ENOSPC. As on a real disk, the first
 * of them is a short write instead. THRONG_DISK_HOLD_CHECKPOINT blocks only the syncs of LMDB's file, and the file named by
 * THRONG_DISK_DELAY contains the milliseconds that are added to every sync.
 *
 * LMDB syncs data with fdatasync, and writes its meta page through a descriptor opened with O_DSYNC, so those writes block too.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

static bool exists(const char *variable) {
    const char *path = getenv(variable);
    return path != nullptr && access(path, F_OK) == 0;
}

static bool is_lmdb(int fd) {
    char link[32], path[4096] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return readlink(link, path, sizeof path - 1) > 0 && strstr(path, "/data.mdb") != nullptr;
}

static void hold(int fd) {
    while (exists("THRONG_DISK_HOLD") || (exists("THRONG_DISK_HOLD_CHECKPOINT") && is_lmdb(fd))) usleep(2000);
    FILE *delay = exists("THRONG_DISK_DELAY") ? fopen(getenv("THRONG_DISK_DELAY"), "re") : nullptr;
    if (delay == nullptr) return;
    unsigned ms;
    if (fscanf(delay, "%u", &ms) == 1) usleep(ms * 1000);
    fclose(delay);
}

static bool is_file(int fd) {
    struct stat status;
    return fstat(fd, &status) == 0 && S_ISREG(status.st_mode);
}

/* The bytes of a write that fit: all of them or, on a full disk, half for the first write and none for later ones. */
static size_t room(int fd, size_t count) {
    static atomic_flag is_full = ATOMIC_FLAG_INIT;
    if (!is_file(fd)) return count;
    if (!exists("THRONG_DISK_FULL")) {
        atomic_flag_clear(&is_full);
        return count;
    }
    return atomic_flag_test_and_set(&is_full) ? 0 : count / 2;
}

static int no_space(void) {
    errno = ENOSPC;
    return -1;
}

static size_t total(const struct iovec *parts, int count) {
    size_t bytes = 0;
    for (int n = 0; n < count; n++) bytes += parts[n].iov_len;
    return bytes;
}

static void hold_if_synchronous(int fd) {
    int flags = fcntl(fd, F_GETFL);
    if (flags >= 0 && (flags & O_DSYNC)) hold(fd);
}

#define REAL(name) \
    static typeof(name) *real; \
    if (real == nullptr) real = dlsym(RTLD_NEXT, #name)

int fdatasync(int fd) {
    REAL(fdatasync);
    hold(fd);
    return real(fd);
}

int fsync(int fd) {
    REAL(fsync);
    hold(fd);
    return real(fd);
}

int msync(void *start, size_t length, int flags) {
    REAL(msync);
    hold(-1);
    return real(start, length, flags);
}

ssize_t write(int fd, const void *bytes, size_t count) {
    REAL(write);
    size_t fits = room(fd, count);
    if (count > 0 && fits == 0) return no_space();
    return real(fd, bytes, fits);
}

ssize_t pwrite(int fd, const void *bytes, size_t count, off_t offset) {
    REAL(pwrite);
    size_t fits = room(fd, count);
    if (count > 0 && fits == 0) return no_space();
    hold_if_synchronous(fd);
    return real(fd, bytes, fits, offset);
}

ssize_t pwrite64(int fd, const void *bytes, size_t count, off64_t offset) {
    REAL(pwrite64);
    size_t fits = room(fd, count);
    if (count > 0 && fits == 0) return no_space();
    hold_if_synchronous(fd);
    return real(fd, bytes, fits, offset);
}

/* A short vectored write writes only its first buffer. */
ssize_t writev(int fd, const struct iovec *parts, int count) {
    REAL(writev);
    size_t bytes = total(parts, count), fits = room(fd, bytes);
    if (bytes > 0 && fits == 0) return no_space();
    return real(fd, parts, fits < bytes ? 1 : count);
}

ssize_t pwritev(int fd, const struct iovec *parts, int count, off_t offset) {
    REAL(pwritev);
    size_t bytes = total(parts, count), fits = room(fd, bytes);
    if (bytes > 0 && fits == 0) return no_space();
    hold_if_synchronous(fd);
    return real(fd, parts, fits < bytes ? 1 : count, offset);
}
