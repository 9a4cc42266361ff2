// The clients of a world with two clusters. Each call goes to any node of a site, and its answer goes to the checker.
// The scheduler must run while a call is in progress.

import { CairnError } from '../../../src/base/errors.ts';
import { successorOfPrefix, type KeyRange } from '../../../src/base/key-ranges.ts';
import type { Prng } from '../../prng.ts';
import type { ItemView, StoredVersion } from '../../../src/encoding/codec/versions.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { parseQuery } from '../../../src/encoding/json/query/parse-request.ts';
import type { Node } from '../../../src/server/node/node.ts';
import type { ItemSource, ReadOptions } from '../../../src/database/reads/scan.ts';
import type { Service } from '../../../src/database/service/service.ts';
import { InvariantViolation } from '../../checkers/invariant-violation.ts';
import { SHOWS_THE_SOURCE, type MirrorChecker, type Read } from '../../checkers/mirrors/mirrors.ts';
import type { Item } from '../../checkers/mirrors/source-history.ts';
import type { Scheduler } from '../../ports/scheduler.ts';
import type { Reached } from '../reached.ts';
import type { Site } from './site.ts';

/** A call to a process that is killed never ends. */
const TIMEOUT_MS = 4000;
const PAGE_BYTES = 1 << 20;
export const COLORS = ['red', 'green', 'blue'] as const;
/** No fault of these runs explains such an error. */
const WRONG_CODES: ReadonlySet<string> = new Set(['internal', 'corruption', 'not_mirrored']);

export interface ClientWorld {
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly reached: Reached;
  readonly checker: MirrorChecker;
  /** The prefixes that both sites have. */
  readonly prefixes: readonly string[];
  /** A fault has damaged a disk, so a read may fail with `corruption`. */
  readonly hasDamage: boolean;
}

export type ReadMode = Partial<Pick<ReadOptions, 'at' | 'consistency' | 'minRevision'>>;

/** A read passes the staleness that its response reports to `age`. */
type Reader = (service: Service, options: ReadOptions, age: (stalenessMs: number | undefined) => void) => Promise<Read>;

export class Clients {
  operations = 0;
  answered = 0;
  /** The error of the last call that failed. */
  refusal: CairnError | null = null;
  readonly #world: ClientWorld;

  constructor(world: ClientWorld) {
    this.#world = world;
  }

  /** Resolves with null if the call is refused or gets no answer. */
  async ask<T>(site: Site, call: (node: Node) => Promise<T>, timeoutMs = TIMEOUT_MS): Promise<T | null> {
    const { scheduler, prng, reached } = this.#world;
    const hosts = site.cluster.hosts.filter((host) => !site.avoided.includes(host));
    const awake = hosts.flatMap(({ running }) => (running?.machine.events.isPaused === false ? running : []));
    if (awake.length === 0) return null;
    const { node, machine } = prng.pick(awake);
    this.operations++;
    const answer = await new Promise<T | null>((resolve) => {
      const timer = scheduler.schedule(timeoutMs, () => resolve(null));
      const refused = (error: unknown): void => {
        if (error instanceof CairnError && this.#isExplained(error)) {
          this.refusal = error;
          reached.count(`calls refused: ${error.code}`);
        } else if (!machine.disk.isOff) scheduler.fail(error);
        resolve(null);
      };
      void machine.events
        .run(async () => call(node))
        .then(resolve, refused)
        .finally(() => timer.cancel());
    });
    if (answer !== null) this.answered++;
    return answer;
  }

  get(site: Site, key: string, mode: ReadMode = {}): Promise<Read | null> {
    return this.#read(site, 'get', mode, async (service, options, age) => {
      const version = await service.get(hashKey(Buffer.from(key), service.partitionCount), {
        ...options,
        onStaleness: age,
      });
      const item = version && itemOf(key, version);
      if (options.at === 0) return { kind: 'get', key, item };
      return { kind: 'snapshot', revision: options.at, covers: (each) => each === key, items: item ? [item] : [] };
    });
  }

  /** As the protocols do, this tries the path that never waits first. */
  quickGet(site: Site, key: string, mode: Pick<ReadMode, 'consistency'> = {}): Promise<Read | null> {
    return this.#read(site, 'quick get', mode, async (service, options, age) => {
      const bytes = Buffer.from(key);
      const tried = service.tryGet(bytes, 0, bytes.length, options);
      if (tried !== 'found' && tried !== 'absent') throw new CairnError('unavailable', 'the read would have to wait');
      age(service.stalenessMs);
      const { found } = service;
      const item =
        tried === 'found'
          ? { key, revision: found.revision, value: textOf(found.bytes, found.start, found.length) }
          : null;
      return { kind: 'get', key, item };
    });
  }

  multiGet(site: Site, keys: readonly string[], mode: ReadMode = {}): Promise<Read | null> {
    return this.#read(site, 'multi-get', mode, async (service, options, age) => {
      const { revision, versions, stalenessMs } = await service.multiGet(
        keys.map((key) => Buffer.from(key)),
        options,
      );
      age(stalenessMs);
      const items = versions.flatMap((version, i) => (version === null ? [] : [itemOf(keys[i]!, version)]));
      return { kind: 'snapshot', revision, covers: (key) => keys.includes(key), items };
    });
  }

  /** Reads all keys of a prefix. */
  read(site: Site, mode: ReadMode = {}, prefix = this.#anyPrefix()): Promise<Read | null> {
    const { prng } = this.#world;
    const reverse = prng.chance(0.2);
    return this.#read(site, 'range', mode, async (service, options, age) => {
      const scan = await service.openScan({ ...options, ...rangeOf(prefix), reverse, keysOnly: false });
      try {
        age(scan.stalenessMs);
        const items = await readAll(scan, prng.pick([7, 1000]));
        const inOrder = reverse ? items.toReversed() : items;
        if (inOrder.some(({ key }, i) => i > 0 && key <= inOrder[i - 1]!.key)) {
          throw new InvariantViolation(SHOWS_THE_SOURCE, `a range of ${service.nodeId} is out of order`);
        }
        return { kind: 'snapshot', revision: scan.revision, covers: (key) => key.startsWith(prefix), items };
      } finally {
        scan.close();
      }
    });
  }

  versions(site: Site, key: string): Promise<Read | null> {
    return this.#read(site, 'list of versions', {}, async (service) => {
      const page = await service.versions(hashKey(Buffer.from(key), service.partitionCount), { before: 0, limit: 0 });
      if (!page.done) throw new CairnError('too_large', 'the key has more versions than one page');
      const versions = page.versions.map(({ revision, value, deleted, expired }) => {
        return { revision, value: deleted ? null : textOf(value), expired };
      });
      return { kind: 'versions', key, versions, historyFrom: page.minRevision };
    });
  }

  /** Asks for the values whose member `color` is the given one. An index of this member fits. */
  query(
    site: Site,
    mode: ReadMode = {},
    prefix = this.#anyPrefix(),
    color: string = this.#world.prng.pick(COLORS),
    index?: string,
  ): Promise<Read | null> {
    return this.#read(site, 'query', mode, async (service, { at, ...options }, age) => {
      const request = parseQuery(
        Buffer.from(JSON.stringify({ prefix, filter: { color }, index, limit: 1000, ...(at > 0 && { at }) })),
      );
      const page = JSON.parse(textOf(await service.query(request, { ...options, onStaleness: age }))) as QueryPage;
      if (page.cursor !== undefined) throw new CairnError('too_large', 'the answer has more than one page');
      if (page.plan.index !== null && site.mark > 0)
        this.#world.reached.count('queries of a mirror answered by an index');
      return {
        kind: 'snapshot',
        revision: page.revision,
        covers: (key) => key.startsWith(prefix),
        matches: (value) => (JSON.parse(value) as { color?: unknown } | null)?.color === color,
        items: page.items.map(({ key, revision, value }) => ({ key, revision, value: JSON.stringify(value) })),
      };
    });
  }

  #isExplained({ code }: CairnError): boolean {
    return !WRONG_CODES.has(code) || (code === 'corruption' && this.#world.hasDamage);
  }

  #anyPrefix(): string {
    return this.#world.prng.pick(this.#world.prefixes);
  }

  #read(site: Site, name: string, mode: ReadMode, reader: Reader): Promise<Read | null> {
    const { scheduler, checker, reached } = this.#world;
    const { at = 0, minRevision = 0, consistency } = mode;
    const kind = at > 0 ? 'past' : (consistency ?? 'linearizable');
    return this.ask(site, async ({ service, mirror }) => {
      const invokedMs = scheduler.nowMs;
      const wasMirror = mirror.status().role !== 'source';
      const first = mirror.role.state;
      let stalenessMs = 0;
      const read = await reader(service, { ...mode, at }, (ms = 0) => (stalenessMs = ms));
      const isMirror = wasMirror && mirror.status().role !== 'source';
      reached.count(`${kind} ${name} of a ${isMirror ? 'mirror' : 'source'}`);
      // After a restart, a mirror knows its staleness only from its wall clock. A source promises no staleness bound,
      // but reads linearizably if there is a minRevision. That revision may belong to another branch, which the source
      // never reaches.
      const ageMs = isMirror ? stalenessMs + site.setBackMs : minRevision > 0 && !wasMirror ? 0 : Infinity;
      // The key's leader lists the versions, and it may have applied a promotion that this node has not.
      const isBounded = isMirror && (read.kind !== 'versions' || !site.hasSourceNode);
      const call = {
        span: [first, mirror.role.state] as const,
        what: `the ${kind} ${name} of ${service.nodeId} at ${invokedMs.toFixed(0)} ms`,
        invokedMs,
        returnedMs: scheduler.nowMs,
        stalenessMs: { past: Infinity, stale: ageMs, linearizable: 0 }[kind],
        isLinearizable: kind === 'linearizable',
        minRevision: at || (isMirror ? minRevision : 0),
        maxRevision: isBounded ? site.markFor(mirror) : Infinity,
      };
      checker.answered(call, read);
      return read;
    });
  }
}

interface QueryPage {
  readonly revision: number;
  readonly plan: { readonly index: string | null };
  readonly items: readonly { readonly key: string; readonly revision: number; readonly value: unknown }[];
  readonly cursor?: string;
}

export function rangeOf(prefix: string): KeyRange {
  const startKey = Buffer.from(prefix);
  return { startKey, endKey: successorOfPrefix(startKey) };
}

export async function readAll(source: ItemSource, pageItems: number): Promise<Item[]> {
  const items: Item[] = [];
  const take = ({ key, keyStart, keyLength, revision, bytes, start, length }: ItemView): void => {
    items.push({ key: textOf(key, keyStart, keyLength), revision, value: textOf(bytes, start, length) });
  };
  while (!source.done) await source.read(pageItems, PAGE_BYTES, take);
  return items;
}

export function textOf(bytes: Uint8Array, start = 0, length = bytes.length): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset + start, length).toString();
}

function itemOf(key: string, { revision, value }: StoredVersion): Item {
  return { key, revision, value: textOf(value) };
}
