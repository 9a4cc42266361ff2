import { generateKeyPairSync, randomUUID } from 'node:crypto';
import fs from 'node:fs';
import type { IncomingMessage } from 'node:http';
import https from 'node:https';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { Child, isInstalled } from './child.ts';
import { localPort } from './loopback.ts';
import { Unavailable } from './row.ts';

const HOST = '127.0.0.1';
const READY_TIMEOUT_MS = 180_000;

export interface KubeApiserverOptions {
  /** The URLs of etcd, or of Cairn's etcd ports. */
  readonly endpoints: readonly string[];
  /** The files for `https` endpoints. */
  readonly tls?: { readonly ca: string; readonly cert: string; readonly key: string };
  /** Resources without a watch cache, such as `secrets`. The store serves their lists and watches. */
  readonly uncached?: readonly string[];
  readonly flags?: readonly string[];
}

export interface KubeResponse {
  readonly status: number;
  readonly body: string;
}

/** A real kube-apiserver on loopback, without the rest of Kubernetes. Requests have all rights. */
export class KubeApiserver {
  readonly child: Child;
  readonly port: number;
  readonly token: string = randomUUID();
  /** The file with the certificate that clients must trust. */
  readonly caFile: string;
  #agent: https.Agent | undefined;

  private constructor(
    folder: string,
    port: number,
    { endpoints, tls, uncached = [], flags = [] }: KubeApiserverOptions,
  ) {
    const [users, signingKey] = [path.join(folder, 'users.csv'), path.join(folder, 'signing.pem')];
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'prime256v1' });
    fs.writeFileSync(signingKey, privateKey.export({ type: 'sec1', format: 'pem' }));
    fs.writeFileSync(users, `${this.token},admin,admin,system:masters\n`);
    this.port = port;
    this.caFile = path.join(folder, 'apiserver.crt');
    this.child = new Child('kube-apiserver', 'kube-apiserver', [
      `--etcd-servers=${endpoints.join(',')}`,
      ...(tls ? [`--etcd-cafile=${tls.ca}`, `--etcd-certfile=${tls.cert}`, `--etcd-keyfile=${tls.key}`] : []),
      ...uncached.map((resource) => `--watch-cache-sizes=${resource}#0`),
      ...[`--bind-address=${HOST}`, `--secure-port=${port}`, `--cert-dir=${folder}`],
      // The endpoint reconciler rejects a loopback address.
      ...[`--advertise-address=${HOST}`, '--endpoint-reconciler-type=none'],
      ...[`--token-auth-file=${users}`, '--anonymous-auth=false', '--authorization-mode=AlwaysAllow'],
      ...[`--service-account-key-file=${signingKey}`, `--service-account-signing-key-file=${signingKey}`],
      ...[`--service-account-issuer=https://${HOST}:${port}`, '--service-cluster-ip-range=10.96.0.0/24'],
      ...flags,
    ]);
  }

  /** Resolves when objects can be created in the namespace `default`. Throws Unavailable if the program is missing. */
  static async start(parentFolder: string, options: KubeApiserverOptions): Promise<KubeApiserver> {
    if (!isInstalled('kube-apiserver')) {
      throw new Unavailable('kube-apiserver is not installed (conda-forge: kubernetes-server)');
    }
    const folder = fs.mkdtempSync(path.join(parentFolder, 'kube-apiserver-'));
    const server = new KubeApiserver(folder, await localPort(), options);
    try {
      await server.child.line((line) => line.includes('Serving securely on') || null, READY_TIMEOUT_MS);
      server.#agent = new https.Agent({ ca: fs.readFileSync(server.caFile), keepAlive: true });
      await server.#untilFound('/readyz');
      await server.#untilFound('/api/v1/namespaces/default');
      return server;
    } catch (error) {
      await server.stop();
      throw error;
    }
  }

  /** The body of a PATCH is a JSON merge patch. */
  async call(method: string, url: string, body?: object): Promise<KubeResponse> {
    const response = await this.open(method, url, body);
    return { status: response.statusCode!, body: await text(response) };
  }

  /** Resolves as soon as the response begins, so that the caller can read a watch. */
  open(method: string, url: string, body?: object): Promise<IncomingMessage> {
    const type = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json';
    const headers = { authorization: `Bearer ${this.token}`, 'content-type': type };
    const options = { agent: this.#agent, host: HOST, port: this.port, method, path: url, headers };
    return new Promise((resolve, reject) => {
      https.request(options, resolve).on('error', reject).end(JSON.stringify(body));
    });
  }

  async stop(): Promise<void> {
    this.#agent?.destroy();
    await this.child.stop('SIGKILL');
  }

  async #untilFound(url: string): Promise<void> {
    const deadlineMs = performance.now() + READY_TIMEOUT_MS;
    for (;;) {
      const { status, body } = await this.call('GET', url);
      if (status === 200) return;
      if (performance.now() > deadlineMs) {
        throw new Error(`expected 200 for ${url} of kube-apiserver, found ${body}\n${this.child.lastLines()}`);
      }
      await sleep(100);
    }
  }
}
