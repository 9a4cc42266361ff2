import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';

const COMMAND = fileURLToPath(new URL('./command.ts', import.meta.url));
const INSIDE = 'CAIRN_CHAOS_INSIDE';
const TERMINATED = 143;

/** What every run in namespaces needs: links between them. */
const LINKS = ['ip link set lo up', 'ip link add br9 type bridge', 'ip link add v9 type veth peer name w9'];
/** What the faults of single nodes need: rules for packets, and a small disk. */
const NODE_FAULTS = ['iptables -A INPUT -s 10.77.0.9 -j DROP', 'mount -t tmpfs -o size=1m tmpfs /mnt'];

function unshareFlags(): string[] {
  const flags = ['--net', '--mount', '--propagation', 'private', '--pid', '--fork', '--kill-child', '--mount-proc'];
  return process.getuid?.() === 0 ? flags : ['--user', '--map-root-user', ...flags];
}

export function isInside(): boolean {
  return process.env[INSIDE] !== undefined;
}

/**
 * Why a run can't have namespaces of its own for network, mounts and processes, or null. Changes
 * nothing on the machine. `needs` are shell commands that must succeed in there.
 */
export function sandboxObstacle(needs: readonly string[] = NODE_FAULTS): string | null {
  if (process.platform !== 'linux') return 'namespaces are for Linux';
  const trial = [...LINKS, ...needs].join(' && ');
  const { status, stderr, error } = spawnSync('unshare', [...unshareFlags(), 'sh', '-c', trial]);
  if (status === 0) return null;
  return (error?.message ?? stderr.toString()).trim().split('\n').at(-1) ?? `exit code ${status}`;
}

/**
 * Runs the same command in namespaces of its own. Links, rules, mounts and processes that it leaves
 * behind end with it. Resolves with its exit code.
 */
export async function runInside(parameters: readonly string[]): Promise<number> {
  // It ends when its standard input closes, so also when this process is killed.
  const child = spawn('unshare', [...unshareFlags(), process.execPath, COMMAND, ...parameters], {
    stdio: ['pipe', 'inherit', 'inherit'],
    env: { ...process.env, [INSIDE]: '1' },
  });
  const stop = (): void => void child.stdin.end();
  process.on('SIGINT', stop).on('SIGTERM', stop);
  const [code] = (await once(child, 'close')) as [number | null];
  process.off('SIGINT', stop).off('SIGTERM', stop);
  return code ?? 1;
}

/**
 * To be called inside. Process 1 of a namespace has no default action for signals, and must not
 * outlive the process that started it.
 */
export function endWithStarter(): void {
  const end = (): void => process.exit(TERMINATED);
  process.on('SIGTERM', end).on('SIGINT', () => undefined);
  process.stdin.on('end', end).on('error', end).resume();
  process.stdin.unref();
}
