import { once } from 'node:events';
import fs from 'node:fs';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import path from 'node:path';

interface Locked {
  /** Only where the package is installed under another name. */
  readonly name?: string;
  readonly version: string;
  readonly integrity?: string;
}

export interface Registry {
  readonly url: string;
  close(): void;
}

/**
 * A registry on loopback that has exactly the versions of package-lock.json, so that no release of
 * a dependency and no fault of the network changes a result. It serves no tarballs: npm finds them
 * by their checksums in its cache, where `npm ci` has put them.
 */
export async function startLockedRegistry(root: string): Promise<Registry> {
  const lock = fs.readFileSync(path.join(root, 'package-lock.json'), 'utf8');
  const { packages } = JSON.parse(lock) as { packages: Record<string, Locked> };
  const byName = new Map<string, Locked[]>();
  for (const [folder, locked] of Object.entries(packages)) {
    const name = locked.name ?? folder.split('node_modules/').at(-1)!;
    if (folder !== '') byName.set(name, [...(byName.get(name) ?? []), locked]);
  }
  const server = http.createServer((request, response) => {
    const name = decodeURIComponent(request.url!.slice(1));
    const versions = byName.get(name)?.map((locked): [string, object] => {
      const tarball = `http://${request.headers.host}/${name}/-/${path.basename(name)}-${locked.version}.tgz`;
      return [locked.version, { ...locked, name, dist: { tarball, integrity: locked.integrity } }];
    });
    response.writeHead(versions === undefined ? 404 : 200, {
      'content-type': 'application/json',
      'cache-control': 'no-store',
    });
    const missing = { error: `${name} is not in the lock file, or not in the cache of npm: run npm ci` };
    response.end(JSON.stringify(versions === undefined ? missing : { name, versions: Object.fromEntries(versions) }));
  });
  // A busy npm must not meet a connection that this server is closing.
  server.keepAliveTimeout = 0;
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/`,
    close() {
      server.close();
      server.closeAllConnections();
    },
  };
}
