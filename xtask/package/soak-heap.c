// Counts the bytes that a process has allocated and not freed. `soak-trial` preloads it, and reads the count from outside.
// Resident memory cannot show a slow leak, because it includes the freed pages that glibc keeps.
#include <errno.h>
#include <malloc.h>

void *__libc_malloc(size_t), *__libc_calloc(size_t, size_t), *__libc_realloc(void *, size_t), *__libc_memalign(size_t, size_t);
void __libc_free(void *);

_Atomic long allocated_bytes;

static void *count(void *block) {
    allocated_bytes += malloc_usable_size(block);
    return block;
}

void *malloc(size_t size) { return count(__libc_malloc(size)); }
void *calloc(size_t number, size_t size) { return count(__libc_calloc(number, size)); }

void *realloc(void *block, size_t size) {
    allocated_bytes -= malloc_usable_size(block);
    return count(__libc_realloc(block, size));
}

int posix_memalign(void **block, size_t alignment, size_t size) {
    *block = count(__libc_memalign(alignment, size));
    return *block ? 0 : ENOMEM;
}

void free(void *block) {
    allocated_bytes -= malloc_usable_size(block);
    __libc_free(block);
}
