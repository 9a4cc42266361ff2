import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import {
  cgroupLimits,
  concurrentDiskReads,
  machineLimits,
  type MachineLimits,
} from '../../../src/platform/process/machine-limits.ts';

const NONE = { cores: Infinity, memoryBytes: Infinity };
const V2_MOUNT = '35 24 0:30 / /sys/fs/cgroup rw,nosuid shared:9 - cgroup2 cgroup2 rw,nsdelegate\n';

function limitsWith(files: Readonly<Record<string, string>>, read = cgroupLimits): MachineLimits {
  const root = mkdtempSync(join(tmpdir(), 'cairn-cgroup-'));
  try {
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(root, path)), { recursive: true });
      writeFileSync(join(root, path), text);
    }
    return read(root);
  } finally {
    rmSync(root, { recursive: true });
  }
}

test('cgroup v2: a container sees its own group at the mount point', () => {
  const files = { 'proc/self/cgroup': '0::/\n', 'proc/self/mountinfo': V2_MOUNT };
  const limited = { 'sys/fs/cgroup/memory.max': '536870912\n', 'sys/fs/cgroup/cpu.max': '150000 100000\n' };
  assert.deepEqual(limitsWith({ ...files, ...limited }), { cores: 1.5, memoryBytes: 512 << 20 });
  const unlimited = { 'sys/fs/cgroup/memory.max': 'max\n', 'sys/fs/cgroup/cpu.max': 'max 100000\n' };
  assert.deepEqual(limitsWith({ ...files, ...unlimited }), NONE);
});

test('cgroup v2: the lowest limit of a service and its slices counts, also the one that throttles', () => {
  const limits = limitsWith({
    'proc/self/cgroup': '0::/db.slice/cairn.service\n',
    'proc/self/mountinfo': V2_MOUNT,
    'sys/fs/cgroup/db.slice/cpu.max': '200000 100000\n',
    'sys/fs/cgroup/db.slice/memory.max': '3000\n',
    'sys/fs/cgroup/db.slice/cairn.service/cpu.max': '400000 100000\n',
    'sys/fs/cgroup/db.slice/cairn.service/memory.high': '2000\n',
    'sys/fs/cgroup/other.slice/memory.max': '1000\n',
  });
  assert.deepEqual(limits, { cores: 2, memoryBytes: 2000 });
});

test('cgroup v1: each controller has its own mount, which may begin at the group of the container', () => {
  const files = {
    'proc/self/cgroup': '5:cpuset:/\n4:memory:/docker/a b\n2:cpu,cpuacct:/docker/a b\n0::/\n',
    'proc/self/mountinfo': [
      '39 36 0:35 / /sys/fs/cgroup/cpuset ro - cgroup cgroup rw,cpuset',
      '40 36 0:36 /docker/a\\040b /sys/fs/cgroup/memory ro master:1 - cgroup cgroup rw,memory',
      '41 36 0:37 /docker/a\\040b /sys/fs/cgroup/cpu,cpuacct ro - cgroup cgroup rw,cpu,cpuacct',
      '42 36 0:36 /docker/other /mnt ro - cgroup cgroup rw,memory',
    ].join('\n'),
    'mnt/memory.limit_in_bytes': '1000\n',
    'sys/fs/cgroup/cpu,cpuacct/cpu.cfs_period_us': '100000\n',
  };
  const withLimits = (memory: string, quota: string): MachineLimits =>
    limitsWith({
      ...files,
      'sys/fs/cgroup/memory/memory.limit_in_bytes': `${memory}\n`,
      'sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us': `${quota}\n`,
    });
  assert.deepEqual(withLimits('268435456', '50000'), { cores: 0.5, memoryBytes: 256 << 20 });
  assert.deepEqual(withLimits('9223372036854771712', '-1'), NONE);
});

test('a CPU quota is compared with the cores that are allowed and online, whatever libuv reports', () => {
  const coresWith = (quota: number, affinity: string, online: string): unknown[] => {
    const files = {
      'proc/self/cgroup': '0::/\n',
      'proc/self/mountinfo': V2_MOUNT,
      'proc/self/status': `Name:\tnode\nCpus_allowed_list:\t${affinity}\nMems_allowed_list:\t0\n`,
      'sys/devices/system/cpu/online': `${online}\n`,
      'sys/fs/cgroup/cpu.max': `${quota * 100_000} 100000\n`,
    };
    const { cores, hasQuota } = limitsWith(files, machineLimits) as ReturnType<typeof machineLimits>;
    return [cores, hasQuota];
  };
  for (const quota of [0.5, 1, 2, 2.5, 4, 255.5]) assert.deepEqual(coresWith(quota, '0-255', '0-255'), [quota, true]);
  assert.deepEqual(coresWith(4.5, '0-1,8,10-11', '0-63'), [4.5, true]);
  assert.deepEqual(coresWith(8, '0-1,8,10-11', '0-63'), [5, false]);
  assert.deepEqual(coresWith(4, '0-127', '0-3'), [4, false]);
});

test('a system without control groups has no limits', () => {
  assert.deepEqual(limitsWith({}), NONE);
});

test("block reads leave a quarter of libuv's pool to other file calls", () => {
  const sizes = [undefined, '16', '2', '1', '', 'many', '5000'];
  assert.deepEqual(
    sizes.map((size) => concurrentDiskReads({ UV_THREADPOOL_SIZE: size })),
    [3, 12, 1, 1, 1, 1, 768],
  );
});
