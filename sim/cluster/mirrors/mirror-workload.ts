import { checkStoredRows } from '../../checkers/queries/stored-rows.ts';
import type { Prng } from '../../prng.ts';
import { revisionToMs } from '../../../src/base/times.ts';
import { MARK } from '../../checkers/encrypted-disks.ts';
import { COLORS, type ReadMode } from './clients.ts';
import { ALL_PREFIXES, type MirrorWorld } from './mirror-world.ts';
import { Retries } from './retries.ts';
import type { Site } from './site.ts';
import { UserChanges } from './user-changes.ts';
import { Watcher } from './watcher.ts';
import type { KeyWrite, WriteForm } from './writers.ts';

const WRITERS = 3;
/** Each kind has clients of its own, as a linearizable read of a mirror waits while the link is cut. */
const READERS = ['stale', 'stale', 'linearizable', 'bound'] as const;
const HOT_KEYS = 3;
const FIRST_BATCH = 10;
const INDEX_TIMEOUT_MS = 1500;
const RETRY_PAUSE_MS = 400;

export interface MirrorWorkloadShape {
  /** The number of keys under each prefix. */
  readonly keys: number;
  readonly longestPauseMs: number;
  readonly longestPadding: number;
  readonly ttlShare: number;
  readonly hasIndexes: boolean;
  readonly hasUsers: boolean;
  /** Values contain a marker that must never appear on an encrypted disk. */
  readonly isMarked?: boolean;
}

export function drawWorkload(prng: Prng): MirrorWorkloadShape {
  return {
    keys: prng.pick([4, 20, 60]),
    longestPauseMs: prng.pick([60, 200, 600]),
    longestPadding: prng.pick([0, 100, 900]),
    ttlShare: prng.pick([0, 0.2, 0.6]),
    hasIndexes: prng.chance(0.5),
    hasUsers: prng.chance(0.4),
  };
}

/** Writers, readers and watchers at all sites, and operators who change indexes and users. */
export class MirrorWorkload {
  readonly users: UserChanges | null;
  readonly #world: MirrorWorld;
  readonly #prng: Prng;
  readonly #shape: MirrorWorkloadShape;
  /** Revisions that clients have seen, for reads of the past. */
  readonly #revisions: number[] = [];
  #lastValue = 0;
  #isOver = false;

  constructor(world: MirrorWorld, prng: Prng, shape: MirrorWorkloadShape) {
    this.#world = world;
    this.#prng = prng;
    this.#shape = shape;
    this.users = shape.hasUsers ? new UserChanges(world, prng.fork()) : null;
  }

  /** Writes keys, so that the mirror's initial copy is not empty. */
  async fill(): Promise<void> {
    const { source, writers } = this.#world;
    const keys = ALL_PREFIXES.flatMap((prefix) => Array.from({ length: this.#shape.keys }, (_, i) => prefix + i));
    while (keys.length > 0)
      await writers.write(
        source,
        'batch',
        keys.splice(0, FIRST_BATCH).map((key) => this.#putOf(key)),
      );
    await this.users?.begin();
  }

  /** Resolves after `stop`, when no call is in progress. */
  async run(): Promise<void> {
    const world = this.#world;
    const { users } = this;
    const watchers = [
      new Watcher(world, world.clients, world.prefixes, false),
      new Watcher(world, world.clients, ['a/'], true),
    ];
    const retries = new Retries(world, this.#prng.fork());
    await Promise.all([
      ...Array.from({ length: WRITERS }, (_, i) =>
        this.#repeat(() => this.#write(i === 0 ? this.#anySite(0.7) : world.source)),
      ),
      this.#repeat(() => this.#sendOrRepeat(retries), RETRY_PAUSE_MS),
      ...READERS.map((kind) => this.#repeat(() => this.#read(kind))),
      ...watchers.map((watcher) =>
        this.#repeat(() => watcher.watch(this.#anySite(0.8), this.#prng.between(300, 4000))),
      ),
      ...(this.#shape.hasIndexes ? [this.#repeat(() => this.#changeIndex(), 3000)] : []),
      ...(this.#shape.hasIndexes ? [this.#repeat(() => this.#checkRows(), 1000)] : []),
      ...(users === null ? [] : [this.#repeat(() => users.change(), 1500)]),
    ]);
  }

  stop(): void {
    this.#isOver = true;
  }

  /** Each index of the source must eventually serve queries at every site that has not diverged. */
  async queryAllIndexes(): Promise<void> {
    const world = this.#world;
    const { clients, source, sites } = world;
    const listed = await world.insist('the source lists its indexes', () =>
      clients.ask(source, ({ indexes }) => indexes.list()),
    );
    const asked = sites
      .filter(({ hasDiverged }) => !hasDiverged)
      .flatMap((site) => listed.flatMap(({ name, prefix }) => COLORS.map((color) => ({ site, name, prefix, color }))));
    await Promise.all(
      asked.map(({ site, name, prefix, color }) =>
        world.insist(`${site.name} answers by the index ${name}`, () => clients.query(site, {}, prefix, color, name)),
      ),
    );
  }

  async #repeat(call: () => Promise<unknown>, longestPauseMs = this.#shape.longestPauseMs): Promise<void> {
    while (!this.#isOver) {
      await call();
      await this.#world.scheduler.sleep(1 + this.#prng.unit() * longestPauseMs);
    }
  }

  async #write(site: Site): Promise<void> {
    const prng = this.#prng;
    const form = prng.pick<WriteForm>(['single', 'single', 'batch', 'txn', 'txn']);
    const prefixes = site === this.#world.source ? ALL_PREFIXES : this.#world.prefixes;
    const keys = this.#someKeys(prefixes, form === 'single' ? 1 : prng.between(2, 6));
    const writes = keys.map((key) => (prng.chance(0.25) ? { key, value: null } : this.#putOf(key)));
    const answer = await this.#world.writers.write(site, form, writes);
    if (answer !== null && answer.revision > 0) this.#revisions.push(answer.revision);
  }

  #sendOrRepeat(retries: Retries): Promise<void> {
    const site = this.#anySite(0.3);
    if (this.#prng.chance(0.5)) return retries.repeat(site);
    const form = this.#prng.pick<WriteForm>(['single', 'batch', 'txn']);
    const keys = this.#someKeys(this.#world.prefixes, form === 'single' ? 1 : 4);
    // A put that expires at once changes nothing, and a session does not record its first attempt.
    const puts = keys.map((key) => ({ key, value: this.#putOf(key).value }));
    return retries.send(site, form, puts);
  }

  #putOf(key: string): KeyWrite {
    const prng = this.#prng;
    const padding =
      (this.#shape.isMarked === true ? MARK : '') + 'x'.repeat(prng.between(0, this.#shape.longestPadding));
    const put = { key, value: JSON.stringify({ n: ++this.#lastValue, color: prng.pick(COLORS), padding }) };
    if (!prng.chance(this.#shape.ttlShare)) return put;
    const { newest } = this.#world.writers;
    // The expiry time may already have passed, so that the value expires as it is written.
    if (newest > 0 && prng.chance(0.2)) return { ...put, expiresAtMs: revisionToMs(newest) + prng.between(0, 600) };
    return { ...put, ttlSeconds: prng.pick([0.05, 0.5, 3, 3600]) * (0.1 + prng.unit()) };
  }

  #read(kind: (typeof READERS)[number]): Promise<unknown> {
    const prng = this.#prng;
    const { clients, prefixes } = this.#world;
    const site = kind === 'linearizable' ? this.#anySite(0.7) : this.#anyMirror();
    const mode = this.#modeOf(kind);
    const key = this.#someKeys(prefixes, 1)[0]!;
    switch (prng.pick(['get', 'get', 'keys', 'range', 'query', 'other'])) {
      case 'keys':
        return clients.multiGet(site, this.#someKeys(prefixes, 6), mode);
      case 'range':
        return clients.read(site, mode);
      case 'query':
        return clients.query(site, mode);
      case 'other':
        return kind === 'stale' ? clients.quickGet(site, key, mode) : clients.versions(site, key);
      default:
        return clients.get(site, key, mode);
    }
  }

  #modeOf(kind: (typeof READERS)[number]): ReadMode {
    if (kind === 'linearizable') return {};
    if (kind === 'stale' || this.#revisions.length === 0) return { consistency: 'stale' };
    if (this.#prng.chance(0.5)) return { consistency: 'stale', minRevision: this.#revisions.at(-1)! };
    return { at: this.#prng.pick(this.#revisions.slice(-40)) };
  }

  async #changeIndex(): Promise<void> {
    const { clients, source, prefixes } = this.#world;
    const prefix = this.#prng.pick(prefixes);
    const name = `color-${prefix[0]}`;
    const isRemoval = this.#prng.chance(0.25);
    await clients.ask(
      source,
      async ({ indexes }) => (isRemoval ? indexes.remove(name) : indexes.create(name, { prefix, fields: ['color'] })),
      INDEX_TIMEOUT_MS,
    );
  }

  #checkRows(): Promise<unknown> {
    return this.#world.clients.ask(this.#anySite(0.8), (node) => checkStoredRows(node, this.#world.reached));
  }

  #anySite(mirrorShare: number): Site {
    return this.#prng.chance(mirrorShare) ? this.#anyMirror() : this.#world.source;
  }

  #anyMirror(): Site {
    return this.#prng.pick(this.#world.mirrors);
  }

  /** Picks up to `count` distinct keys. */
  #someKeys(prefixes: readonly string[], count: number): string[] {
    const prng = this.#prng;
    const anyKey = (): string => prng.pick(prefixes) + prng.below(prng.chance(0.5) ? HOT_KEYS : this.#shape.keys);
    return [...new Set(Array.from({ length: count }, anyKey))];
  }
}
