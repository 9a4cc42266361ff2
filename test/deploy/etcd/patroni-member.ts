import assert from 'node:assert/strict';
import { execFile, execFileSync, spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, existsSync, readdirSync, writeFileSync } from 'node:fs';
import net from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import type { TestContext } from 'node:test';
import { promisify } from 'node:util';
import { Loopback } from '../../../bench/runner/loopback.ts';
import { afterwards, temporaryDirectory } from '../../integration/data-directory.ts';
import { pathOf } from '../tool.ts';

export const SCOPE = 'orders';

const VERSIONS = '/usr/lib/postgresql';
/** Debian's folder of PostgreSQL's programs, or ''. */
export const POSTGRES_FOLDER: string =
  (existsSync(VERSIONS) ? readdirSync(VERSIONS) : [])
    .map((version) => join(VERSIONS, version, 'bin'))
    .findLast((folder) => existsSync(join(folder, 'initdb'))) ?? '';

/** A primary without the store stops after at most `loop_wait + 2 * retry_timeout`. The rest is for a busy machine. */
const TIMES = { ttl: 15, loop_wait: 1, retry_timeout: 4 };

/** A PostgreSQL server under Patroni. Patroni reaches the store through proxies, so a test can disconnect it. */
export class PatroniMember {
  readonly name: string;
  log = '';
  readonly #host: string;
  readonly #port: number;
  readonly #sockets = new Set<net.Socket>();
  #isConnected = true;
  #child!: ChildProcess;
  #exited!: Promise<unknown>;

  private constructor(name: string, host: string, port: number) {
    this.name = name;
    this.#host = host;
    this.#port = port;
  }

  static async start(t: TestContext, name: string, stores: readonly URL[]): Promise<PatroniMember> {
    const loopback = await Loopback.claim();
    const member = new PatroniMember(name, loopback.host, await loopback.port(2));
    member.#launch(t, await Promise.all(stores.map((store) => member.#startProxy(t, store))));
    return member;
  }

  async #startProxy(t: TestContext, { hostname, port }: URL): Promise<string> {
    const proxy = net.createServer({ noDelay: true }, (socket) => {
      if (!this.#isConnected) return void socket.destroy();
      this.#sockets.add(socket);
      const store = net.connect({ host: hostname, port: Number(port), noDelay: true });
      pipeline(socket, store, socket, () => this.#sockets.delete(socket.destroy()));
    });
    await once(proxy.listen(0, this.#host), 'listening');
    afterwards(t, () => proxy.close());
    return `${this.#host}:${(proxy.address() as net.AddressInfo).port}`;
  }

  #launch(t: TestContext, hosts: readonly string[]): void {
    const folder = temporaryDirectory(t);
    // PostgreSQL refuses to run as root.
    const idOf = (flag: string): number => Number(execFileSync('id', [flag, 'nobody'], { encoding: 'utf8' }));
    const user = process.getuid?.() === 0 ? { uid: idOf('-u'), gid: idOf('-g') } : null;
    if (user !== null) chownSync(folder, user.uid, user.gid);
    writeFileSync(join(folder, 'patroni.yml'), JSON.stringify(this.#configuration(folder, hosts)));
    const options = { ...user, cwd: folder, env: { PATH: '/usr/bin:/bin', HOME: folder } };
    const child = (this.#child = spawn(pathOf('patroni'), ['patroni.yml'], options));
    for (const output of [child.stdout, child.stderr])
      output.on('data', (chunk: Buffer) => (this.log += chunk.toString()));
    this.#exited = once(child, 'exit');
    // PostgreSQL outlives a Patroni that is killed.
    const kill = (): void => {
      process.off('exit', kill);
      child.kill('SIGKILL');
      spawnSync(join(POSTGRES_FOLDER, 'pg_ctl'), ['stop', '-D', 'data', '-m', 'immediate'], options);
    };
    process.once('exit', kill);
    afterwards(t, kill);
  }

  #configuration(folder: string, hosts: readonly string[]): object {
    const [postgres, api] = [`${this.#host}:${this.#port}`, `${this.#host}:${this.#port + 1}`];
    const user = { username: 'postgres' };
    return {
      scope: SCOPE,
      name: this.name,
      etcd3: { hosts, use_proxies: true },
      restapi: { listen: api, connect_address: api },
      watchdog: { mode: 'off' },
      bootstrap: {
        dcs: { ...TIMES, postgresql: { use_pg_rewind: true } },
        initdb: ['no-sync', { 'wal-segsize': '1' }],
      },
      postgresql: {
        listen: postgres,
        connect_address: postgres,
        bin_dir: POSTGRES_FOLDER,
        data_dir: join(folder, 'data'),
        pgpass: join(folder, 'pgpass'),
        authentication: { superuser: user, replication: { username: 'replicator' } },
        pg_hba: ['host all,replication all 127.0.0.0/8 trust'],
        basebackup: ['no-sync', { checkpoint: 'fast' }],
        parameters: {
          unix_socket_directories: folder,
          fsync: 'off',
          shared_buffers: '8MB',
          wal_retrieve_retry_interval: '500ms',
        },
      },
    };
  }

  setConnected(isConnected: boolean): void {
    this.#isConnected = isConnected;
    if (!isConnected) for (const socket of this.#sockets) socket.destroy();
  }

  /** Resolves with null if the server is down, or rejects the statement. */
  async sql(statement: string): Promise<string | null> {
    assert.ok(!this.#child.exitCode, `Patroni has failed: ${this.log}`);
    const flags = ['-XAt', '-h', this.#host, '-p', String(this.#port), '-U', 'postgres', '-c', statement];
    const result = await promisify(execFile)(join(POSTGRES_FOLDER, 'psql'), flags, { env: {} }).catch(() => null);
    return result?.stdout.trim() ?? null;
  }

  async isPrimary(): Promise<boolean> {
    return (await this.sql('SELECT pg_is_in_recovery()')) === 'f';
  }

  async stop(): Promise<void> {
    this.#child.kill('SIGTERM');
    await this.#exited;
  }
}
