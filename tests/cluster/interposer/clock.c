/* Clock skew injection with LD_PRELOAD.
 *
 * Adds the seconds in THRONG_CLOCK_AHEAD, which may be negative, to CLOCK_REALTIME. Monotonic clocks are unchanged.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdlib.h>
#include <time.h>

int clock_gettime(clockid_t id, struct timespec *now) {
    static typeof(clock_gettime) *next;
    if (next == nullptr) next = dlsym(RTLD_NEXT, "clock_gettime");
    int done = next(id, now);
    const char *ahead = getenv("THRONG_CLOCK_AHEAD");
    if (done == 0 && id == CLOCK_REALTIME && ahead != nullptr) now->tv_sec += strtol(ahead, nullptr, 10);
    return done;
}
