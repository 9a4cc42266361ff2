// Limits the CPU time of single threads with cgroups, version 1 or 2. The groups are children of this process's own
// cgroup, so the limits of a container still apply.
import fs from 'node:fs';
import path from 'node:path';
import { Unavailable } from '../../runner/row.ts';

/** The smallest quota that Linux accepts. A larger quota would make a node pause for longer. */
const QUOTA_US = 1000;
const REMOVE_TIMEOUT_MS = 10_000;
const REMOVE_RETRY_MS = 20;

export class CpuGroups {
  readonly #isVersion1: boolean;
  readonly #parent: string;
  /** The folder of each group, by the process whose main thread the group holds. */
  readonly #groups = new Map<number, string>();
  #hasEnabledController = false;

  /** Throws Unavailable if this process cannot create groups. */
  constructor() {
    const memberships = fs.readFileSync('/proc/self/cgroup', 'utf8');
    const version1 = /^\d+:(?:\w+,)*cpu(?:,\w+)*:(.*)/m.exec(memberships)?.[1];
    const version2 = /^0::(.*)/m.exec(memberships)?.[1] ?? '';
    this.#isVersion1 = version1 !== undefined;
    this.#parent = path.join('/sys/fs/cgroup', version1 === undefined ? version2 : `cpu${version1}`);
    try {
      fs.accessSync(path.join(this.#create(process.pid), 'cpu.idle'));
    } catch (error) {
      const needs = 'root, Linux 5.15 and the cpu controller of cgroups';
      throw new Unavailable(`limiting the CPU time of nodes needs ${needs} (${(error as Error).message})`);
    } finally {
      this.removeAll();
    }
  }

  /** Gives the main thread of the process this share of a core. */
  limit(pid: number, share: number): void {
    this.#isolateMainThread(pid);
    const periodUs = QUOTA_US / share;
    if (!this.#isVersion1) return this.#write(pid, 'cpu.max', `${QUOTA_US} ${periodUs}`);
    this.#write(pid, 'cpu.cfs_period_us', periodUs);
    this.#write(pid, 'cpu.cfs_quota_us', QUOTA_US);
  }

  removeLimit(pid: number): void {
    if (this.#isVersion1) this.#write(pid, 'cpu.cfs_quota_us', -1);
    else this.#write(pid, 'cpu.max', 'max');
  }

  /** The main thread of the process runs only when its core has no other work. */
  runOnlyWhenIdle(pid: number): void {
    this.#isolateMainThread(pid);
    this.#write(pid, 'cpu.idle', 1);
  }

  /** The processes must have been killed. The call blocks until they are gone, so an exit handler can use it. */
  removeAll(): void {
    // A killed thread needs CPU time to exit.
    for (const [pid, group] of this.#groups) {
      if (!fs.existsSync(path.join(group, 'cpu.idle'))) continue;
      this.removeLimit(pid);
      this.#write(pid, 'cpu.idle', 0);
    }
    for (const group of this.#groups.values()) removeWhenEmpty(group);
    this.#groups.clear();
    if (this.#hasEnabledController) fs.writeFileSync(path.join(this.#parent, 'cgroup.subtree_control'), '-cpu');
    this.#hasEnabledController = false;
  }

  #create(pid: number): string {
    const group = path.join(this.#parent, `cairn-bench-${pid}`);
    fs.mkdirSync(group);
    this.#groups.set(pid, group);
    if (this.#isVersion1) return group;
    this.#write(pid, 'cgroup.type', 'threaded');
    if (!fs.existsSync(path.join(group, 'cpu.max'))) {
      fs.writeFileSync(path.join(this.#parent, 'cgroup.subtree_control'), '+cpu');
      this.#hasEnabledController = true;
    }
    return group;
  }

  /** A new thread inherits the group of the main thread, and has to be moved out again. */
  #isolateMainThread(pid: number): void {
    const group = this.#groups.get(pid) ?? this.#create(pid);
    const list = this.#isVersion1 ? 'tasks' : 'cgroup.threads';
    const threads = (fs.readFileSync(path.join(group, list), 'utf8').match(/\d+/g) ?? []).map(Number);
    if (!threads.includes(pid)) this.#write(pid, list, pid);
    for (const thread of threads) if (thread !== pid) fs.writeFileSync(path.join(this.#parent, list), String(thread));
  }

  #write(pid: number, file: string, value: string | number): void {
    fs.writeFileSync(path.join(this.#groups.get(pid)!, file), String(value), { flag: 'r+' });
  }
}

function removeWhenEmpty(group: string): void {
  for (let waitedMs = 0; ; waitedMs += REMOVE_RETRY_MS) {
    try {
      return fs.rmdirSync(group);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EBUSY' || waitedMs > REMOVE_TIMEOUT_MS) throw error;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, REMOVE_RETRY_MS);
    }
  }
}
