// Writes to a block device with O_DIRECT and Linux AIO, like fio's libaio engine, but starts in far fewer instructions than a job takes.
//
// `load DEVICE random|sequential plain|dsync|flush BYTES DEPTH WRITES`: `dsync` opens with O_DSYNC, and `flush` calls fdatasync after each write.

#define _GNU_SOURCE
#include <err.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#define DEPTH_MAX 32
// Every server gets the same places, however large its device is.
#define SPAN_BYTES (32 << 20)

int main(int count, char **words) {
    if (count != 7)
        errx(2, "give DEVICE random|sequential plain|dsync|flush BYTES DEPTH WRITES");
    int is_random = strcmp(words[2], "random") == 0;
    int is_dsync = strcmp(words[3], "dsync") == 0;
    int flushes = strcmp(words[3], "flush") == 0;
    long bytes = atol(words[4]), depth = atol(words[5]), writes = atol(words[6]);
    if (bytes < 4096 || bytes > SPAN_BYTES || depth < 1 || depth > DEPTH_MAX)
        errx(2, "BYTES is from 4096 to %d, and DEPTH from 1 to %d", SPAN_BYTES, DEPTH_MAX);

    int device = open(words[1], O_WRONLY | O_DIRECT | (is_dsync ? O_DSYNC : 0));
    if (device < 0)
        err(1, "%s", words[1]);
    aio_context_t context = 0;
    char *data = aligned_alloc(4096, bytes);
    if (data == NULL || syscall(SYS_io_setup, depth, &context) != 0)
        err(1, "no room for requests");
    memset(data, 0xab, bytes);

    for (long sent = 0, done = 0; done < writes;) {
        for (; sent < writes && sent - done < depth; sent++) {
            long place = (is_random ? random() : sent) % (SPAN_BYTES / bytes);
            struct iocb request = {
                .aio_lio_opcode = IOCB_CMD_PWRITE,
                .aio_fildes = device,
                .aio_buf = (uintptr_t)data,
                .aio_nbytes = bytes,
                .aio_offset = place * bytes,
            };
            struct iocb *requests[] = {&request};
            if (syscall(SYS_io_submit, context, 1L, requests) != 1)
                err(1, "a write was refused");
        }
        struct io_event events[DEPTH_MAX];
        long ended = syscall(SYS_io_getevents, context, 1L, depth, events, NULL);
        if (ended < 0)
            err(1, "no write ended");
        for (long index = 0; index < ended; index++)
            if (events[index].res != bytes)
                errx(1, "a write ended with %lld", (long long)events[index].res);
        done += ended;
        if (flushes && fdatasync(device) != 0)
            err(1, "a flush failed");
    }
    return 0;
}
