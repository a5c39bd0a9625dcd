/*
 * Load generator for every cluster engine with the C libraries of process groups and quorum.
 *
 *   race load SIZE SECONDS MEMBERS RATE SENDS FLIGHT SAFE GROUP
 *   race watch
 *   race write
 *
 * load joins GROUP and waits until MEMBERS processes are in it. With SENDS it then sends messages
 * of SIZE bytes: RATE per second, or with RATE 0 as fast as the daemon accepts them. With FLIGHT, at
 * most this many of its own messages are undelivered at any time. It counts the messages delivered
 * from all members and samples their latency. Messages contain the monotonic clock, which all hosts
 * of one kernel share. Prints one JSON object per second and a total. With RATE the members take
 * turns, and with SAFE they request safe delivery.
 *
 * watch prints an object with the time for each notification about members or quorum, and never ends.
 *
 * write prints the same, and an object for each of its own messages that is delivered. It sends the
 * next message 50 ms later, like a program that writes to a replicated file system. No other process
 * is in its group.
 *
 * Exits with status 1 and an error message if the group is not complete in time, or if a call fails
 * with an error other than "try again".
 */
#include <corosync/corotypes.h>
#include <corosync/cpg.h>
#include <corosync/quorum.h>

#include <inttypes.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum {
    LARGEST = 1 << 20,        /* maximum message size in bytes */
    BURST = 64,               /* messages sent or received before switching to the other direction */
    DELIVERIES = 256,
    FORMATION_SECONDS = 120,  /* timeout for the daemon and all members */
    GRACE_MILLISECONDS = 250, /* delay before the exit, until the others have their totals */
    SAMPLES = 1 << 18,        /* number of stored latencies */
    NODES = 4097,             /* node ids are less than this */
    EVERY = 16,               /* at full speed, one in this many messages is sampled */
    WRITE_MILLISECONDS = 50   /* between a delivery and the next message of write */
};

#define SECOND UINT64_C(1000000000)

struct count {
    uint64_t messages;
    uint64_t bytes;
};

struct delays {
    uint64_t *nanos;
    size_t count;
};

static unsigned members, node;
static struct count delivered;
static uint64_t own_delivered;
static uint32_t speaker[NODES];
static uint64_t said, heard[NODES], missing;
static struct delays own, others;
static uint64_t seen, last_at, silence;
static int counting, every = 1;
static cpg_guarantee_t guarantee = CPG_TYPE_AGREED;

static uint64_t now_nanos(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * SECOND + (uint64_t)now.tv_nsec;
}

static void fail(const char *what, int status)
{
    fprintf(stderr, "race: %s: %d\n", what, status);
    exit(1);
}

static void pause_for(int fd, int milliseconds)
{
    struct pollfd ready = {.fd = fd, .events = POLLIN};
    poll(&ready, fd < 0 ? 0 : 1, milliseconds);
}

static void keep(struct delays *delays, uint64_t nanos)
{
    if (delays->count < SAMPLES)
        delays->nanos[delays->count++] = nanos;
}

/* If there is room, each message has its number after the clock, so that lost ones are detected. */
static void check(uint32_t from, uint32_t pid, const void *message, size_t length)
{
    uint64_t number;
    if (length < 2 * sizeof number || from >= NODES)
        return;
    memcpy(&number, (const char *)message + sizeof number, sizeof number);
    if (pid == speaker[from])
        missing += number - heard[from] - 1;
    speaker[from] = pid;
    heard[from] = number;
}

static void on_message(cpg_handle_t handle, const struct cpg_name *group, uint32_t from,
                       uint32_t pid, void *message, size_t length)
{
    (void)handle, (void)group;
    own_delivered += from == node;
    check(from, pid, message, length);
    delivered.messages += 1;
    delivered.bytes += length;
    if (!counting || (seen++ % (uint64_t)every && every > 1))
        return;
    uint64_t sent = 0, now = now_nanos();
    if (last_at && now - last_at > silence)
        silence = now - last_at;
    last_at = now;
    memcpy(&sent, message, length < sizeof sent ? length : sizeof sent);
    if (sent && sent < now)
        keep(from == node ? &own : &others, now - sent);
}

static void on_members(cpg_handle_t handle, const struct cpg_name *group,
                       const struct cpg_address *list, size_t count,
                       const struct cpg_address *left, size_t left_count,
                       const struct cpg_address *joined, size_t joined_count)
{
    (void)handle, (void)group, (void)list, (void)left, (void)left_count, (void)joined,
        (void)joined_count;
    members = (unsigned)count;
}

/* Dispatches pending deliveries, at most BURST. Returns their number. */
static unsigned take(cpg_handle_t handle)
{
    unsigned taken = 0;
    while (taken < DELIVERIES) {
        cs_error_t status = cpg_dispatch(handle, CS_DISPATCH_ONE_NONBLOCKING);
        if (status == CS_ERR_TRY_AGAIN)
            break;
        if (status != CS_OK)
            fail("dispatch", status);
        taken++;
    }
    return taken;
}

/* Sends up to `most` messages, until the daemon accepts no more. Returns the number accepted. */
static uint64_t give(cpg_handle_t handle, const struct iovec *message, uint64_t most)
{
    uint64_t given = 0;
    while (given < most) {
        uint64_t now = now_nanos();
        memcpy(message->iov_base, &now,
               message->iov_len < sizeof now ? message->iov_len : sizeof now);
        uint64_t number = said + 1;
        if (message->iov_len >= 2 * sizeof number)
            memcpy((char *)message->iov_base + sizeof number, &number, sizeof number);
        cs_error_t status = cpg_mcast_joined(handle, guarantee, message, 1);
        if (status == CS_ERR_TRY_AGAIN)
            break;
        if (status != CS_OK)
            fail("multicast", status);
        given++;
        said = number;
    }
    return given;
}

static int by_size(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

static uint64_t part(const struct delays *delays, size_t thousandths)
{
    return delays->count ? delays->nanos[(delays->count - 1) * thousandths / 1000] : 0;
}

static void print(const char *span, size_t size, struct count from, uint64_t took)
{
    uint64_t messages = delivered.messages - from.messages;
    uint64_t bytes = delivered.bytes - from.bytes;
    uint64_t hundredths = bytes * 100 / (took / 1000 + 1);
    printf("{\"node\":%u,\"span\":\"%s\",\"members\":%u,\"size\":%zu,\"messages\":%" PRIu64
           ",\"messages_per_second\":%" PRIu64 ",\"megabytes_per_second\":%" PRIu64 ".%02" PRIu64,
           node, span, members, size, messages, messages * 1000000 / (took / 1000 + 1),
           hundredths / 100, hundredths % 100);
    if (strcmp(span, "total") == 0) {
        qsort(own.nanos, own.count, sizeof *own.nanos, by_size);
        qsort(others.nanos, others.count, sizeof *others.nanos, by_size);
        printf(",\"own_p50\":%" PRIu64 ",\"own_p99\":%" PRIu64 ",\"own_p999\":%" PRIu64
               ",\"peer_p50\":%" PRIu64 ",\"peer_p99\":%" PRIu64 ",\"peer_p999\":%" PRIu64
               ",\"silence\":%" PRIu64 ",\"missing\":%" PRIu64,
               part(&own, 500), part(&own, 990), part(&own, 999), part(&others, 500),
               part(&others, 990), part(&others, 999), silence, missing);
    }
    printf("}\n");
    fflush(stdout);
}

static cpg_handle_t join(cpg_deliver_fn_t on_delivery, const char *name)
{
    static cpg_model_v1_data_t model = {.cpg_confchg_fn = on_members};
    model.cpg_deliver_fn = on_delivery;
    struct cpg_name group = {.length = strlen(name)};
    memcpy(group.value, name, group.length);
    uint64_t deadline = now_nanos() + FORMATION_SECONDS * SECOND;
    cpg_handle_t handle;
    cs_error_t status;
    while ((status = cpg_model_initialize(&handle, CPG_MODEL_V1, (cpg_model_data_t *)&model,
                                          NULL)) != CS_OK) {
        if (now_nanos() > deadline)
            fail("the daemon does not answer", status);
        pause_for(-1, 50);
    }
    while ((status = cpg_join(handle, &group)) != CS_OK) {
        if (status != CS_ERR_TRY_AGAIN || now_nanos() > deadline)
            fail("join", status);
        pause_for(-1, 50);
    }
    return handle;
}

static void wait_for(cpg_handle_t handle, int fd, unsigned wanted)
{
    uint64_t deadline = now_nanos() + FORMATION_SECONDS * SECOND;
    while (members < wanted) {
        if (now_nanos() > deadline)
            fail("members in time", (int)members);
        pause_for(fd, 100);
        take(handle);
    }
}

/* Number of messages that are due; at full speed, a burst. */
static uint64_t due(uint64_t rate, uint64_t since, uint64_t now, uint64_t sent)
{
    if (rate == 0)
        return BURST;
    since += SECOND / rate * (node - 1) / members;
    uint64_t planned = now > since ? (now - since) / 1000 * rate / 1000000 : 0;
    return planned > sent ? planned - sent : 0;
}

static void measure(cpg_handle_t handle, int fd, size_t size, uint64_t seconds, uint64_t rate,
                    int sends, uint64_t flight)
{
    struct iovec message = {.iov_base = calloc(1, size), .iov_len = size};
    if (message.iov_base == NULL)
        fail("memory", 0);
    every = rate == 0 ? EVERY : 1;
    counting = 1;
    struct count none = delivered, before = delivered;
    uint64_t began = now_nanos(), last = began, now = began, sent = 0;
    while (now < began + seconds * SECOND) {
        uint64_t most = due(rate, began, now, sent), flying = sent - own_delivered;
        if (flight && most + flying > flight)
            most = flight > flying ? flight - flying : 0;
        uint64_t given = sends ? give(handle, &message, most) : 0;
        unsigned taken = take(handle);
        sent += given;
        if (given == 0 && taken == 0)
            pause_for(fd, 1);
        now = now_nanos();
        if (now >= last + SECOND) {
            print("second", size, before, now - last);
            last = now;
            before = delivered;
        }
    }
    counting = 0;
    if (last_at && now - last_at > silence)
        silence = now - last_at;
    print("total", size, none, now - began);
    while (now_nanos() < now + GRACE_MILLISECONDS * (SECOND / 1000)) {
        pause_for(fd, 50);
        take(handle);
    }
    free(message.iov_base);
}

static int load(char **words)
{
    int fd = -1;
    size_t size = strtoull(words[0], NULL, 10);
    uint64_t seconds = strtoull(words[1], NULL, 10);
    if (size < 1 || size > LARGEST || seconds < 1 || seconds > 3600) {
        fprintf(stderr, "race: size 1 to %d, seconds 1 to 3600\n", LARGEST);
        return 1;
    }
    own.nanos = malloc(SAMPLES * sizeof *own.nanos);
    others.nanos = malloc(SAMPLES * sizeof *others.nanos);
    if (own.nanos == NULL || others.nanos == NULL)
        fail("memory", 0);
    if (words[6][0] == '1')
        guarantee = CPG_TYPE_SAFE;
    cpg_handle_t handle = join(on_message, words[7]);
    if (cpg_local_get(handle, &node) != CS_OK || cpg_fd_get(handle, &fd) != CS_OK)
        fail("descriptor", 0);
    wait_for(handle, fd, (unsigned)strtoul(words[2], NULL, 10));
    measure(handle, fd, size, seconds, strtoull(words[3], NULL, 10), words[4][0] == '1',
            strtoull(words[5], NULL, 10));
    cpg_finalize(handle);
    return 0;
}

static void on_quorum(quorum_handle_t handle, uint32_t quorate, uint64_t ring, uint32_t count,
                      uint32_t *list)
{
    (void)handle, (void)list;
    printf("{\"at\":%" PRIu64 ",\"quorate\":%u,\"members\":%u,\"ring\":%" PRIu64 "}\n", now_nanos(),
           quorate != 0, count, ring);
    fflush(stdout);
}

static quorum_handle_t track(void)
{
    static quorum_callbacks_t callbacks = {.quorum_notify_fn = on_quorum};
    uint64_t deadline = now_nanos() + FORMATION_SECONDS * SECOND;
    quorum_handle_t handle;
    uint32_t type;
    cs_error_t status;
    while ((status = quorum_initialize(&handle, &callbacks, &type)) != CS_OK) {
        if (now_nanos() > deadline)
            fail("the daemon does not answer", status);
        pause_for(-1, 5);
    }
    while ((status = quorum_trackstart(handle, CS_TRACK_CURRENT | CS_TRACK_CHANGES)) != CS_OK) {
        if (status != CS_ERR_TRY_AGAIN || now_nanos() > deadline)
            fail("track", status);
        pause_for(-1, 5);
    }
    return handle;
}

static int watch(void)
{
    fail("dispatch", quorum_dispatch(track(), CS_DISPATCH_BLOCKING));
    return 1;
}

static void on_written(cpg_handle_t handle, const struct cpg_name *group, uint32_t from,
                       uint32_t pid, void *message, size_t length)
{
    (void)handle, (void)group, (void)from, (void)pid, (void)message, (void)length;
    printf("{\"at\":%" PRIu64 ",\"wrote\":1}\n", now_nanos());
    fflush(stdout);
}

/* A message that is not delivered within a second is sent again. */
static int write_often(void)
{
    char name[CPG_MAX_NAME_LENGTH], content[64] = "";
    struct iovec message = {.iov_base = content, .iov_len = sizeof content};
    quorum_handle_t quorum = track();
    snprintf(name, sizeof name, "write-%ld", (long)getpid());
    cpg_handle_t handle = join(on_written, name);
    int fds[2];
    if (cpg_fd_get(handle, &fds[0]) != CS_OK || quorum_fd_get(quorum, &fds[1]) != CS_OK)
        fail("descriptor", 0);
    uint64_t next = 0;
    cs_error_t status = CS_OK;
    while (status == CS_OK || status == CS_ERR_TRY_AGAIN) {
        struct pollfd ready[] = {{.fd = fds[0], .events = POLLIN}, {.fd = fds[1], .events = POLLIN}};
        if (now_nanos() >= next && give(handle, &message, 1))
            next = now_nanos() + SECOND;
        poll(ready, 2, WRITE_MILLISECONDS / 5);
        if (take(handle))
            next = now_nanos() + WRITE_MILLISECONDS * (SECOND / 1000);
        status = quorum_dispatch(quorum, CS_DISPATCH_ONE_NONBLOCKING);
    }
    fail("dispatch", status);
    return 1;
}

int main(int count, char **words)
{
    if (count == 10 && strcmp(words[1], "load") == 0)
        return load(words + 2);
    if (count == 2 && strcmp(words[1], "watch") == 0)
        return watch();
    if (count == 2 && strcmp(words[1], "write") == 0)
        return write_often();
    fprintf(stderr, "usage: race load SIZE SECONDS MEMBERS RATE SENDS FLIGHT SAFE GROUP\n"
                    "       race watch | race write\n");
    return 1;
}
