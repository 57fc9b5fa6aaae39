// A plugin for QEMU 7.2 that counts a guest's instructions by address, in a file that `bench-drbd` reads while the guest runs.
//
// Loaded as `-plugin count.so,into=PATH`, for a guest with one processor. The file holds 64-bit words in this machine's byte order: the
// number of translated blocks, then each block's address and the instructions executed in it.

#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

// Debian ships no header for QEMU's plugin interface.
struct qemu_plugin_tb;
struct qemu_plugin_insn;
enum { INLINE_ADD_U64 };
void qemu_plugin_register_vcpu_tb_trans_cb(uint64_t id, void (*callback)(uint64_t, struct qemu_plugin_tb *));
void qemu_plugin_register_vcpu_tb_exec_inline(struct qemu_plugin_tb *, int operation, void *counter, uint64_t amount);
uint64_t qemu_plugin_tb_vaddr(const struct qemu_plugin_tb *);
size_t qemu_plugin_tb_n_insns(const struct qemu_plugin_tb *);
struct qemu_plugin_insn *qemu_plugin_tb_get_insn(const struct qemu_plugin_tb *, size_t index);
const void *qemu_plugin_insn_data(const struct qemu_plugin_insn *);
size_t qemu_plugin_insn_size(const struct qemu_plugin_insn *);

int qemu_plugin_version = 1;

// The file is sparse, so room costs nothing.
#define BLOCKS_MAX (1 << 24)

static struct {
    uint64_t used;
    struct {
        uint64_t address;
        uint64_t instructions;
    } blocks[BLOCKS_MAX];
} *counts;

// Whether this is `rep movs` or `rep stos`. QEMU runs each repetition as a block of its own, where a processor counts one instruction in all.
static int is_repetition(const struct qemu_plugin_insn *instruction) {
    const uint8_t *bytes = qemu_plugin_insn_data(instruction);
    size_t size = qemu_plugin_insn_size(instruction);
    int has_rex = size == 3 && (bytes[1] & 0xf0) == 0x40;
    if (bytes[0] != 0xf3 || (size != 2 && !has_rex))
        return 0;
    uint8_t opcode = bytes[size - 1] & 0xfe;
    return opcode == 0xa4 || opcode == 0xaa;
}

static void on_translated(uint64_t id, struct qemu_plugin_tb *block) {
    (void)id;
    if (is_repetition(qemu_plugin_tb_get_insn(block, 0)))
        return;
    uint64_t index = counts->used;
    if (index == BLOCKS_MAX) {
        fputs("count: the guest has more blocks of code than fit\n", stderr);
        abort();
    }
    counts->blocks[index].address = qemu_plugin_tb_vaddr(block);
    __atomic_store_n(&counts->used, index + 1, __ATOMIC_RELEASE);
    qemu_plugin_register_vcpu_tb_exec_inline(block, INLINE_ADD_U64, &counts->blocks[index].instructions, qemu_plugin_tb_n_insns(block));
}

int qemu_plugin_install(uint64_t id, const void *about, int count, char **arguments) {
    (void)about;
    if (count != 1 || strncmp(arguments[0], "into=", 5) != 0) {
        fputs("count: give into=PATH\n", stderr);
        return -1;
    }
    const char *path = arguments[0] + 5;
    int file = open(path, O_RDWR | O_CREAT | O_TRUNC, 0600);
    if (file < 0 || ftruncate(file, sizeof *counts) != 0 ||
        (counts = mmap(NULL, sizeof *counts, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0)) == MAP_FAILED) {
        perror(path);
        return -1;
    }
    close(file);
    qemu_plugin_register_vcpu_tb_trans_cb(id, on_translated);
    return 0;
}
