import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { pathOf } from '../tool.ts';

const run = promisify(execFile);
const apiVersion = 'kubeadm.k8s.io/v1beta4';

interface Store {
  readonly endpoints: readonly string[];
  readonly tls: Readonly<Record<'ca' | 'cert' | 'key', string>>;
}

/** Runs the checks of `kubeadm init`. This machine is no Kubernetes node, so only the checks of etcd must pass. */
export async function checkPreflight(folder: string, { endpoints, tls }: Store): Promise<void> {
  const kubeadm = pathOf('kubeadm');
  // With a version and a socket, kubeadm asks neither the internet nor this machine's container runtime.
  const kubernetesVersion = /v\d+\.\d+\.\d+/.exec((await run(kubeadm, ['version', '-o', 'short'])).stdout)![0];
  const nodeRegistration = { name: 'localhost', criSocket: `unix://${join(folder, 'absent.sock')}` };
  const external = { endpoints, caFile: tls.ca, certFile: tls.cert, keyFile: tls.key };
  const documents = [
    // kubeadm rejects a loopback address, and does not connect to this address.
    { apiVersion, kind: 'InitConfiguration', nodeRegistration, localAPIEndpoint: { advertiseAddress: '192.0.2.1' } },
    { apiVersion, kind: 'ClusterConfiguration', kubernetesVersion, etcd: { external } },
  ];
  const config = join(folder, 'kubeadm.yaml');
  writeFileSync(config, documents.map((document) => JSON.stringify(document)).join('\n---\n'));
  const flags = ['--config', config, '--dry-run', '--ignore-preflight-errors=all', '--v=1'];
  // Without a PATH, kubeadm runs neither systemctl nor modprobe.
  const env = { PATH: '', KUBEADM_INIT_DRYRUN_DIR: folder };
  const { stdout, stderr } = await run(kubeadm, ['init', 'phase', 'preflight', ...flags], { env });
  assert.match(stderr, /validating the external etcd version/);
  assert.doesNotMatch(stdout + stderr, /(?:WARNING|ERROR) ExternalEtcd/);
}
