import { rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { compilePreload } from '../../integration/preload.ts';
import type { Cluster } from '../cluster.ts';

/**
 * A delay is a symbolic link whose target is a number of milliseconds, so that it appears atomically. A delayed call
 * continues early when the link is removed.
 */
const SOURCE = `
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/uio.h>
#include <unistd.h>

static void delay(const char *variable) {
  for (long waited_ms = 0;; waited_ms += 10) {
    char text[32] = {0};
    if (readlink(getenv(variable), text, sizeof text - 1) < 0 || waited_ms >= atol(text)) return;
    usleep(10000);
  }
}
static void on_sync(int fd) { delay("CAIRN_CHAOS_SYNCS"); }
static void on_read(int fd) { delay("CAIRN_CHAOS_READS"); }
static void on_write(int fd) { if (fcntl(fd, F_GETFL) & O_DSYNC) on_sync(fd); }

#define FORWARD(before, result, name, parameters, arguments) \\
  result name parameters { \\
    static result (*next) parameters; \\
    if (next == NULL) next = dlsym(RTLD_NEXT, #name); \\
    before(fd); \\
    return next arguments; \\
  }
FORWARD(on_sync, int, fsync, (int fd), (fd))
FORWARD(on_sync, int, fdatasync, (int fd), (fd))
FORWARD(on_write, ssize_t, pwrite64, (int fd, const void *bytes, size_t count, off64_t at), (fd, bytes, count, at))
FORWARD(on_write, ssize_t, pwritev64, (int fd, const struct iovec *parts, int count, off64_t at), (fd, parts, count, at))
FORWARD(on_read, ssize_t, pread64, (int fd, void *bytes, size_t count, off64_t at), (fd, bytes, count, at))
FORWARD(on_read, ssize_t, preadv64, (int fd, const struct iovec *parts, int count, off64_t at), (fd, parts, count, at))
`;

type DiskCalls = 'syncs' | 'reads';

/** Delays the disk calls of real nodes, through a preloaded library. Create it before the nodes start. */
export class SlowDisks {
  readonly #directory: string;

  constructor(cluster: Cluster) {
    this.#directory = cluster.directory;
    const preload = compilePreload(cluster.directory, 'slow-disk', SOURCE);
    for (const node of cluster.names) {
      const links = { CAIRN_CHAOS_SYNCS: this.#link(node, 'syncs'), CAIRN_CHAOS_READS: this.#link(node, 'reads') };
      cluster.environments.set(node, { ...preload, ...links });
    }
  }

  /** Returns the function that ends the delay. */
  delay(node: string, calls: readonly DiskCalls[], delayMs: number): () => void {
    const links = calls.map((kind) => this.#link(node, kind));
    for (const link of links) symlinkSync(String(delayMs), link);
    return () => links.forEach((link) => rmSync(link));
  }

  #link(node: string, calls: DiskCalls): string {
    return join(this.#directory, `${node}-delay-of-${calls}`);
  }
}
