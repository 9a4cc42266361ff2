// The clients themselves fill the disks of all nodes, and nobody enlarges a disk or restarts a node. Rule
// full-disks-can-be-emptied says that they can then remove their keys, and write again.

import assert from 'node:assert/strict';
import { hashKey } from '../../../src/database/commands/key.ts';
import { MAX_PAGE_PAUSE_MS } from '../../../src/database/reads/replica-reads/pin-cache.ts';
import type { Service } from '../../../src/database/service/service.ts';
import { deleteStep } from '../../../src/database/service/range-deletion.ts';
import { ALL_KEYS } from '../../../src/base/key-ranges.ts';
import { CairnError, errorOrThrow } from '../../../src/base/errors.ts';
import { REVISIONS_PER_MS } from '../../../src/base/times.ts';
import type { Scheduler } from '../../ports/scheduler.ts';
import type { SimDisk } from '../../ports/sim-disk.ts';
import type { Prng } from '../../prng.ts';
import { batch, deletionOf, put, remove } from '../../writing.ts';
import type { Host } from '../host.ts';
import type { SimCluster } from '../sim-cluster.ts';

export const REMOVALS = ['delete', 'batch', 'range', 'expiry'] as const;
export type Removal = (typeof REMOVALS)[number];

/** In memtables and in log segments. */
const FREE_MEMTABLES = 12;
const FREE_SEGMENTS = 2;
const VALUE_WORDS = 300;
const TTL_SECONDS = 40;
/** The disks are full when no put has succeeded for this long. */
const FULL_MS = 3000;
/** The time for a change of leaders, during which a call may fail. */
const CALL_MS = 5000;
/** Two rounds of the purge. */
const RESUME_MS = 25_000;
const PAUSE_MS = 100;

export class FilledDisks {
  /** One key in four stays, so that no table holds only garbage. */
  readonly #kept = new Map<string, string>();
  readonly #doomed: string[] = [];
  /** The space on each disk for all files except the manifest. */
  readonly #capacities = new Map<SimDisk, number>();
  readonly #cluster: SimCluster;
  readonly #scheduler: Scheduler;
  readonly #prng: Prng;
  readonly #removal: Removal;

  constructor(cluster: SimCluster, scheduler: Scheduler, prng: Prng, removal: Removal) {
    this.#cluster = cluster;
    this.#scheduler = scheduler;
    this.#prng = prng;
    this.#removal = removal;
  }

  /** Limits each disk to a little more than it holds, and writes until the cluster rejects puts. */
  async fill(hosts: readonly Host[] = this.#cluster.hosts): Promise<void> {
    for (const { machine, options, running } of hosts) {
      if (running === null) continue;
      const freeBytes = FREE_MEMTABLES * options!.memtableSizeBytes + FREE_SEGMENTS * options!.logSegmentSizeBytes;
      this.#capacities.set(machine.disk, machine.disk.usedBytes - manifestBytes(machine.disk) + freeBytes);
    }
    this.#limitDisks();
    let code = 'ok';
    for (let i = 0, storedMs = this.#scheduler.nowMs; this.#scheduler.nowMs - storedMs < FULL_MS;) {
      const isKept = i % 4 === 0;
      const [key, value] = [`filled:${isKept ? 'kept' : 'doomed'}:${i}`, this.#value()];
      const ttlSeconds = this.#removal === 'expiry' && !isKept ? TTL_SECONDS : 0;
      ({ code } = await put(this.#service, key, value, { ttlSeconds }));
      if (code !== 'ok') {
        await this.#scheduler.sleep(PAUSE_MS);
        continue;
      }
      if (isKept) this.#kept.set(key, value);
      else this.#doomed.push(key);
      storedMs = this.#scheduler.nowMs;
      i++;
    }
    assert.equal(code, 'disk_full');
  }

  /** Removes three keys in four, and checks that writes resume and that the other keys are intact. */
  async checkEmptying(): Promise<void> {
    await this.#awaitAbandonedReads();
    await this.#remove();
    await this.#succeeds('a put', RESUME_MS, () => this.#put('filled:new:0'));
    for (let i = 1; i < this.#doomed.length / 4; i++) {
      await this.#succeeds('a further put', RESUME_MS, () => this.#put(`filled:new:${i}`));
    }
    for (const key of [...this.#kept.keys(), ...this.#doomed]) {
      const service = this.#service;
      const found = await service.get(hashKey(Buffer.from(key), service.partitionCount), { at: 0 });
      assert.equal(found === null ? undefined : Buffer.from(found.value).toString(), this.#kept.get(key), key);
    }
  }

  /**
   * A range that another node has abandoned between two pages holds the history for a minute. The default history
   * window is longer than that, but the window of a simulated node is not.
   */
  async #awaitAbandonedReads(): Promise<void> {
    for (const { running, scan } of this.#cluster.abandonedScans.splice(0))
      if (this.#cluster.hosts.some((host) => host.running === running)) scan.close();
    const untilMs = this.#scheduler.nowMs + MAX_PAGE_PAUSE_MS;
    const isHeld = ({ running }: Host): boolean =>
      running !== null && running.node.host.now() - running.node.engine.history.attainable > FULL_MS * REVISIONS_PER_MS;
    while (this.#cluster.hosts.some(isHeld) && this.#scheduler.nowMs < untilMs) await this.#scheduler.sleep(PAUSE_MS);
  }

  async #remove(): Promise<void> {
    if (this.#removal === 'expiry') return this.#scheduler.sleep(TTL_SECONDS * 1000);
    if (this.#removal === 'range') return this.#succeeds('a range delete', CALL_MS, () => this.#deleteRange());
    const step = this.#removal === 'batch' ? 20 : 1;
    for (let i = 0; i < this.#doomed.length; i += step) {
      await this.#succeeds('a delete', CALL_MS, () => this.#delete(this.#doomed.slice(i, i + step)));
    }
  }

  async #put(key: string): Promise<CairnError | null> {
    return (await put(this.#service, key, this.#value())).error;
  }

  async #delete(keys: readonly string[]): Promise<CairnError | null> {
    const service = this.#service;
    if (this.#removal === 'delete') return (await remove(service, keys[0]!)).error;
    const deletions = keys.map((key) => deletionOf(service.partitionCount, key));
    return (await batch(service, deletions)).find(({ error }) => error !== null)?.error ?? null;
  }

  async #deleteRange(): Promise<CairnError | null> {
    const range = { startKey: Buffer.from('filled:doomed:'), endKey: Buffer.from('filled:doomed;') };
    const clock = { monotonicMs: (): number => this.#scheduler.nowMs };
    const deletion = { ...range, upTo: 0, isDry: false };
    const { lastKey } = await deleteStep(this.#service, clock, deletion, [ALL_KEYS], { isOpen: true });
    return lastKey === null ? null : new CairnError('unavailable', 'keys are left');
  }

  async #succeeds(what: string, limitMs: number, call: () => Promise<CairnError | null>): Promise<void> {
    const untilMs = this.#scheduler.nowMs + limitMs;
    for (;;) {
      const error = await call().catch(errorOrThrow);
      if (error === null) return;
      const violation = `Rule full-disks-can-be-emptied: ${what} has failed for ${limitMs} ms: ${error.message}`;
      assert.ok(this.#scheduler.nowMs < untilMs, violation);
      await this.#scheduler.sleep(PAUSE_MS);
    }
  }

  /** A manifest grows by megabytes before it is rewritten, which is out of scale with the tiny tables here. */
  #limitDisks(): void {
    for (const [disk, bytes] of this.#capacities) disk.capacityBytes = bytes + manifestBytes(disk);
    this.#scheduler.schedule(PAUSE_MS / 2, () => this.#limitDisks());
  }

  get #service(): Service {
    return this.#prng.pick(this.#cluster.hosts.flatMap(({ running }) => running?.node.service ?? []));
  }

  /** The value can't be compressed. */
  #value(): string {
    return JSON.stringify(Array.from({ length: VALUE_WORDS }, () => this.#prng.uint32().toString(36)).join(''));
  }
}

function manifestBytes(disk: SimDisk): number {
  let bytes = 0;
  for (const path of disk.paths().filter((each) => each.includes('/MANIFEST-'))) {
    const file = disk.blocking.open(path, 'read');
    bytes += file.size();
    file.close();
  }
  return bytes;
}
