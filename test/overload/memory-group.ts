import fs from 'node:fs';
import path from 'node:path';

/** A new control group with a memory limit and no swap, inside the group of this process. */
export class MemoryGroup {
  readonly #folder: string;

  /** Several groups of one process need different suffixes. */
  constructor(limitBytes: number, suffix = '') {
    const groups = fs.readFileSync('/proc/self/cgroup', 'utf8');
    const own = /^\d+:memory:(.*)$/m.exec(groups)?.[1];
    if (own === undefined) throw new Error('this machine has no memory controller of cgroup v1; pass --systemd');
    this.#folder = path.join('/sys/fs/cgroup/memory', own, `cairn-overload-${process.pid}${suffix}`);
    fs.mkdirSync(this.#folder);
    fs.writeFileSync(path.join(this.#folder, 'memory.limit_in_bytes'), String(limitBytes));
    fs.writeFileSync(path.join(this.#folder, 'memory.swappiness'), '0');
  }

  /** The words that run a command in this group. */
  get launcher(): string[] {
    return ['sh', '-c', 'echo $$ > "$0" && exec "$@"', path.join(this.#folder, 'cgroup.procs')];
  }

  remove(): void {
    fs.rmdirSync(this.#folder);
  }
}

/** With cgroup v2, systemd owns the groups. */
export function systemdLauncher(limitBytes: number): string[] {
  return ['systemd-run', '--user', '--scope', '--quiet', '-p', `MemoryMax=${limitBytes}`, '-p', 'MemorySwapMax=0'];
}
