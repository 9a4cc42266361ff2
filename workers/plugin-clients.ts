// The clients with which the threads of a plugin's process reach their node.

import { readFileSync } from 'node:fs';
import { PLUGIN_CLIENT_NAME, type StartMessage } from '../src/base/plugin-messages.ts';
import { CairnClient, type ClientOptions, type Token } from '../src/client/index.ts';
import { readTokenFile } from '../src/platform/secrets/token-file.ts';
import { decodeAsciiFormat } from '../src/platform/disk/user-text.ts';
import type { SharedClient } from '../src/plugins/runtime/caller-clients.ts';

class NodeClient extends CairnClient implements SharedClient {
  override close(): Promise<void> {
    return Promise.resolve();
  }

  disconnect(): Promise<void> {
    return super.close();
  }
}

/** The node forwards calls to their leaders, so a client needs one connection and one name to trust. */
export function newClient({ endpoint, tls }: StartMessage, token: Token): SharedClient {
  const options: ClientOptions = {
    endpoints: [endpoint],
    routing: false,
    clientName: PLUGIN_CLIENT_NAME,
    token,
  };
  if (tls === null) return new NodeClient({ ...options, tls: false });
  const { caFile, serverName } = tls;
  const reload = (): { ca: string } => ({ ca: decodeAsciiFormat(readFileSync(caFile), caFile) });
  const trust = {
    ...(caFile !== '' && { ...reload(), reload }),
    ...(serverName !== '' && { serverName }),
  };
  return new NodeClient({ ...options, tls: trust });
}

/** A client with the token in the plugin's `token-file`. */
export function newOwnClient(start: StartMessage): SharedClient {
  return newClient(start, start.tokenFile === '' ? '' : () => readTokenFile(start.tokenFile, 'token-file'));
}
