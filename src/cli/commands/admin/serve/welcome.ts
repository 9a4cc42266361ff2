// The lines that a node prints on a terminal when it starts: its addresses, and a command to try.

import { isAllAddresses } from '../../../../base/host-name.ts';
import type { RunningNode } from '../../../../main.ts';
import { addressText } from '../../../../replication/cluster/members/members.ts';
import type { Config } from '../../../../server/config/options.ts';

type Ports = Pick<RunningNode, 'httpPort' | 'managementPort' | 'clientPort' | 'etcdPort'>;

export function waitingText(config: Config, ports: Ports): string {
  const awaited = config.mirrorFrom.length > 0 ? 'a copy of its source; see `cairn mirror status`' : 'the other nodes';
  const url = urlOf(config, config.host, ports.httpPort);
  return `listening on ${url}, not ready: waiting for ${awaited}\n\n${addressLines(config, ports)}`;
}

export function readyText(config: Config, ports: Ports): string {
  const url = urlOf(config, config.host, ports.httpPort);
  return `ready on ${url}. Ctrl-C stops the node.

${addressLines(config, ports)}
Try, in another terminal:
  ${example(config, url)}
`;
}

function addressLines(config: Config, { httpPort, managementPort, clientPort, etcdPort }: Ports): string {
  const rows = {
    Console: urlOf(config, config.managementHost, managementPort),
    'HTTP API': urlOf(config, config.host, httpPort),
    'Client endpoint': addressOf(config.host, clientPort),
    ...(etcdPort !== null && { 'etcd API': urlOf(config, config.host, etcdPort) }),
    'Data directory': config.dataDir,
  };
  const width = Math.max(...Object.keys(rows).map((label) => label.length));
  return Object.entries(rows)
    .map(([label, value]) => `  ${label.padEnd(width)}  ${value}\n`)
    .join('');
}

function example({ tlsCa, tlsServerCert, mirrorFrom, mirrorPrefixes }: Config, url: string): string {
  const trust = tlsCa === '' || tlsServerCert !== '' ? '' : ` --cacert ${tlsCa}`;
  if (mirrorFrom.length === 0) return `curl${trust} -X PUT ${url}/api/v1/kv/hello -d '{"value": "world"}'`;
  const prefix = encodeURIComponent(mirrorPrefixes[0] ?? '').replaceAll("'", '%27');
  return `curl${trust} '${url}/api/v1/kv/range?prefix=${prefix}&consistency=stale'`;
}

function urlOf({ tlsCert }: Config, host: string, port: number): string {
  return `${tlsCert === '' ? 'http' : 'https'}://${addressOf(host, port)}`;
}

function addressOf(host: string, port: number): string {
  return addressText({ host: isAllAddresses(host) ? 'localhost' : host, port });
}
