import assert from 'node:assert/strict';
import { spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import type { TestContext } from 'node:test';
import { afterwards, until } from '../integration/data-directory.ts';

/** The Debian packages with the tools that tests run; `.ci/run` installs those that are missing. */
const PACKAGES = {
  chromium: 'chromium',
  etcd: 'etcd-server',
  etcdctl: 'etcd-client',
  go: 'golang-go',
  haproxy: 'haproxy',
  java: 'default-jdk-headless',
  javac: 'default-jdk-headless',
  'nats-server': 'nats-server',
  nginx: 'nginx-light',
  patroni: 'patroni',
  prometheus: 'prometheus',
  promtool: 'prometheus',
  protoc: 'protobuf-compiler',
  python3: 'python3',
  script: 'bsdutils',
  'systemd-analyze': 'systemd',
} as const;
/** The same for conda-forge, with what Debian does not have. */
const CONDA_PACKAGES = {
  helm: 'kubernetes-helm',
  'kube-apiserver': 'kubernetes-server',
  kubeadm: 'kubernetes-server',
  minio: 'minio-server',
  mongod: 'mongodb',
} as const;
export type Tool = keyof typeof PACKAGES | keyof typeof CONDA_PACKAGES;

/** What to say instead of a test, or false when the tool is there. */
export function missing(tool: Tool): string | false {
  if (pathOf(tool) !== '') return false;
  const source =
    tool === 'helm' || tool === 'kube-apiserver' || tool === 'kubeadm' || tool === 'minio' || tool === 'mongod'
      ? `conda-forge: ${CONDA_PACKAGES[tool]}`
      : `Debian: apt-get install ${PACKAGES[tool]}`;
  return `${tool} is not installed (${source})`;
}

/** '' when the tool is not there. */
export function pathOf(tool: Tool): string {
  const { stdout } = spawnSync('sh', ['-c', 'command -v "$1"', 'sh', tool], {
    env: toolEnvironment(),
    encoding: 'utf8',
  });
  return stdout.trim();
}

/** Debian keeps servers in /usr/sbin, which is not on everybody's path. */
function toolEnvironment(): NodeJS.ProcessEnv {
  return { ...process.env, PATH: `${process.env['PATH'] ?? ''}:/usr/sbin:/sbin` };
}

/** Runs a tool that ends by itself. */
export function runTool(
  tool: Tool,
  args: readonly string[],
  directory: string,
  input = '',
): { readonly status: number | null; readonly output: string } {
  const { status, stdout, stderr } = spawnSync(tool, args, {
    encoding: 'utf8',
    input,
    env: toolEnvironment(),
    cwd: directory,
  });
  return { status, output: stdout + stderr };
}

/**
 * Runs a server until the test ends. Resolves when `isUp` holds, to what gives its output so far;
 * rejects with that when it ends instead.
 */
export async function startTool(
  t: TestContext,
  tool: Tool,
  args: readonly string[],
  isUp: () => Promise<boolean>,
  variables: Readonly<Record<string, string>> = {},
): Promise<() => string> {
  const child: ChildProcess = spawn(tool, args, {
    stdio: ['ignore', 'pipe', 'pipe'],
    env: { ...toolEnvironment(), ...variables },
  });
  let output = '';
  child.stdout!.on('data', (chunk: Buffer) => (output += chunk.toString()));
  child.stderr!.on('data', (chunk: Buffer) => (output += chunk.toString()));
  const exited = once(child, 'exit');
  // Not SIGKILL: nginx would leave its workers behind.
  const end = (): boolean => child.kill('SIGTERM');
  process.once('exit', end);
  afterwards(t, async () => {
    process.off('exit', end);
    end();
    await exited;
  });
  await until(`${tool} is up`, async () => {
    assert.equal(child.exitCode, null, `${tool} ended: ${output}`);
    return await isUp().catch(() => false);
  });
  return () => output;
}
