import { readFileSync } from 'node:fs';
import { availableParallelism, totalmem } from 'node:os';
import { posix } from 'node:path';

const DEFAULT_LIBUV_THREADS = '4';
const MAX_LIBUV_THREADS = 1024;

export interface MachineLimits {
  /** May be a fraction. */
  readonly cores: number;
  readonly memoryBytes: number;
}

/**
 * What this process may use: the machine, or less where a container or systemd sets a limit.
 * Node.js rounds a CPU quota down, and does not tell a quota from a number of cores. `root` stands before each path.
 */
export function machineLimits(root = ''): MachineLimits & { readonly hasQuota: boolean } {
  const { cores: quota, memoryBytes } = cgroupLimits(root);
  const cores = quota === Infinity ? availableParallelism() : allowedCores(root);
  return { cores: Math.min(quota, cores), hasQuota: quota < cores, memoryBytes: Math.min(memoryBytes, totalmem()) };
}

/**
 * Counts the cores on which this process may run. Under a CPU quota, `availableParallelism` returns the quota
 * instead. The affinity mask may include cores that are offline.
 */
function allowedCores(root: string): number {
  const affinity = /^Cpus_allowed_list:\s*(\S+)/m.exec(readSystemFile(`${root}/proc/self/status`))?.[1] ?? '';
  const lists = [affinity, readSystemFile(`${root}/sys/devices/system/cpu/online`)].filter((list) => list !== '');
  const [first = [], second = first] = lists.map(coreNumbers);
  return first.filter((core) => second.includes(core)).length || availableParallelism();
}

/** Parses a list such as `0-3,8`. */
function coreNumbers(list: string): number[] {
  return list.split(',').flatMap((range) => {
    const [first = 0, last = first] = range.split('-').map(Number);
    return Array.from({ length: last - first + 1 }, (_, i) => first + i);
  });
}

/**
 * Block reads may use three quarters of libuv's pool, so that syncs never wait behind them. A node cannot enlarge the
 * pool itself, because Node.js may start the pool to load the first module.
 */
export function concurrentDiskReads(environment: NodeJS.ProcessEnv): number {
  const threads = Number.parseInt(environment['UV_THREADPOOL_SIZE'] ?? DEFAULT_LIBUV_THREADS, 10);
  return threads > 1 ? Math.floor(0.75 * Math.min(threads, MAX_LIBUV_THREADS)) : 1;
}

/** The lowest limits of cgroup v1 and v2; Infinity without one. `root` stands before each path. */
export function cgroupLimits(root: string): MachineLimits {
  const unified = groupFolders(root, '');
  const memory = [
    ...unified.flatMap((folder) => [`${folder}/memory.max`, `${folder}/memory.high`]),
    ...groupFolders(root, 'memory').map((folder) => `${folder}/memory.limit_in_bytes`),
  ];
  const quotas = [
    ...unified.map((folder) => readSystemFile(`${folder}/cpu.max`).split(' ')),
    ...groupFolders(root, 'cpu').map((folder) => [
      readSystemFile(`${folder}/cpu.cfs_quota_us`),
      readSystemFile(`${folder}/cpu.cfs_period_us`),
    ]),
  ];
  return {
    cores: lowest(quotas.map(([quota, period]) => Number(quota) / Number(period))),
    memoryBytes: lowest(memory.map((file) => Number(readSystemFile(file)))),
  };
}

/** "No limit" is `max`, -1, a missing file, or a number beyond any machine. */
function lowest(limits: readonly number[]): number {
  return Math.min(...limits.filter((limit) => limit > 0 && limit < Number.MAX_SAFE_INTEGER));
}

/**
 * The folders of this process's group and of its parents, as far as they are mounted. `controller`
 * '': v2.
 */
function groupFolders(root: string, controller: string): string[] {
  const group = readSystemFile(`${root}/proc/self/cgroup`)
    .split('\n')
    .map((line) => /^\d+:([^:]*):(.*)$/.exec(line))
    .find((fields) => fields?.[1]!.split(',').includes(controller))?.[2];
  if (group === undefined) return [];
  return mountsOf(root, controller).flatMap(({ top, mountPoint }) => {
    // A container often has only its own group mounted.
    const names = posix
      .relative(top, group)
      .split('/')
      .filter((name) => name !== '');
    if (names[0] === '..') return [];
    return [0, ...names.map((_, i) => i + 1)].map((depth) => posix.join(root, mountPoint, ...names.slice(0, depth)));
  });
}

/** `top`: the group that is at the mount point. proc(5) describes the lines. */
function mountsOf(root: string, controller: string): { readonly top: string; readonly mountPoint: string }[] {
  return readSystemFile(`${root}/proc/self/mountinfo`)
    .split('\n')
    .flatMap((line) => {
      const [mount = '', system = ''] = line.split(' - ');
      const [top, mountPoint] = mount.split(' ').slice(3).map(unescaped);
      const [type, , options = ''] = system.split(' ');
      const isWanted =
        controller === '' ? type === 'cgroup2' : type === 'cgroup' && options.split(',').includes(controller);
      return isWanted && top !== undefined && mountPoint !== undefined ? [{ top, mountPoint }] : [];
    });
}

function unescaped(field: string): string {
  return field.replaceAll(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)));
}

/**
 * Reads a file of /proc or /sys. Returns '' if it can't be read, as on other systems than Linux.
 */
export function readSystemFile(path: string): string {
  try {
    return readFileSync(path, 'utf8').trim();
  } catch {
    return '';
  }
}
