import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { Agent } from 'node:http';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { localPort } from '../../bench/runner/loopback.ts';
import type { CertificateFolder } from '../integration/certificate-folder.ts';
import { call } from '../integration/http-call.ts';
import { projectRoot } from '../tidy/source-tree.ts';
import { startTool } from './tool.ts';

export const LOAD_BALANCERS = ['haproxy', 'nginx'] as const;
export type LoadBalancer = (typeof LOAD_BALANCERS)[number];

export interface NodeAddress {
  readonly host: string;
  readonly http: number;
  readonly management: number;
}

/**
 * Runs it with the configuration in deploy/, of which only addresses are changed. Resolves with its
 * port when it answers. `certificates`: of nodes with TLS, for which only HAProxy has a configuration.
 */
export async function startLoadBalancer(
  t: TestContext,
  kind: LoadBalancer,
  nodes: ReadonlyMap<string, NodeAddress>,
  directory: string,
  certificates: CertificateFolder | null = null,
  edit = (config: string) => config,
): Promise<number> {
  const port = await localPort();
  const source = certificates !== null ? 'haproxy-tls.cfg' : kind === 'haproxy' ? 'haproxy.cfg' : 'nginx.conf';
  let config = edit(readFileSync(join(projectRoot(), 'deploy', source), 'utf8'));
  if (certificates !== null) config = config.replaceAll('/tls/ca.crt', certificates.file('ca.crt'));
  config = config.replace('bind :8080', `bind 127.0.0.1:${port}`).replace('listen 8080', `listen 127.0.0.1:${port}`);
  for (const [name, { host, http, management }] of nodes) {
    // A server that tracks no other server is checked.
    config = config
      .replaceAll(`server ${name} ${name}:8080\n`, `server ${name} ${host}:${http} port ${management}\n`)
      .replaceAll(`${name}:8080`, `${host}:${http}`);
  }
  const file = join(directory, `${kind}.conf`);
  writeFileSync(file, kind === 'haproxy' ? config : wholeNginxConfig(directory, config));
  const agent = certificates?.agent() ?? new Agent();
  const args = kind === 'haproxy' ? ['-f', file] : ['-p', directory, '-c', file, '-e', 'stderr'];
  await startTool(t, kind, args, async () => (await call(agent, port, 'GET', '/api/v1/kv/none')).status === 404);
  return port;
}

/** What Debian's nginx.conf has around the files of conf.d, but with its files in `directory`. Many sites compress JSON. */
function wholeNginxConfig(directory: string, site: string): string {
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => {
    mkdirSync(join(directory, `nginx-${name}`));
    return `${name}_temp_path nginx-${name};`;
  });
  return `daemon off; pid nginx.pid; worker_processes 2; events {}\nhttp { access_log off; gzip on; gzip_types application/json; ${temporary.join(' ')}\n${site}}\n`;
}
