import { CairnError } from '../../../base/errors.ts';
import type { PeerAddress } from '../../peers/handshake.ts';

/** A node that a cluster begins with, and where others reach it. */
export interface Member extends PeerAddress {
  readonly nodeId: string;
}

const MEMBER = /^([A-Za-z0-9][A-Za-z0-9._-]{0,62})=(\[[0-9a-fA-F:]+\]|[A-Za-z0-9._-]+):([0-9]{1,5})$/;

const ADDRESS = /^(\[[0-9a-fA-F:]+\]|[A-Za-z0-9._-]+):([0-9]{1,5})$/;

/** `host:port`, with an IPv6 address in brackets. */
export function addressText({ host, port }: PeerAddress): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}

/** `host:9091,host:9091`. Throws CairnError 'configuration'. */
export function parseAddresses(text: string): PeerAddress[] {
  return text.split(',').map((part) => {
    const [, host, port] = ADDRESS.exec(part.trim()) ?? [];
    if (host === undefined || Number(port) < 1 || Number(port) > 65_535) {
      throw new CairnError('configuration', `expected peer addresses as host:9091,host:9091, found "${part.trim()}"`);
    }
    return { host: host.replace(/^\[(.*)\]$/, '$1'), port: Number(port) };
  });
}

/** `n1=host:9091,n2=host:9091`: the same on each node. Throws CairnError 'configuration'. */
export function parseMembers(text: string): Member[] {
  const members = text.split(',').map((part) => {
    const [, nodeId, host, port] = MEMBER.exec(part.trim()) ?? [];
    if (nodeId === undefined || host === undefined || Number(port) < 1 || Number(port) > 65_535) {
      throw new CairnError('configuration', `expected members as n1=host:9091,n2=host:9091, found "${part.trim()}"`);
    }
    return { nodeId, host: host.replace(/^\[(.*)\]$/, '$1'), port: Number(port) };
  });
  for (const [i, { nodeId, host, port }] of members.entries()) {
    const before = members.slice(0, i);
    if (before.some((other) => other.nodeId === nodeId)) {
      throw new CairnError('configuration', `node "${nodeId}" is listed twice`);
    }
    if (before.some((other) => other.host === host && other.port === port)) {
      throw new CairnError(
        'configuration',
        `two nodes have the address ${host}:${port}; give each node its own address`,
      );
    }
  }
  return members.sort((a, b) => (a.nodeId < b.nodeId ? -1 : 1));
}
