import { CairnError } from '../../../src/base/errors.ts';
import type { Answer, Command } from '../../../src/database/commands/command.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import type { AnsweredWrite } from '../../checkers/mirrors/mirrors.ts';
import { putOf, write, type WriteTarget } from '../../writing.ts';
import type { Clients, ClientWorld } from './clients.ts';
import type { Site } from './site.ts';

export interface KeyWrite {
  readonly key: string;
  /** JSON text, or null to delete the key. */
  readonly value: string | null;
  readonly ttlSeconds?: number;
  readonly expiresAtMs?: number;
}

export type WriteForm = 'single' | 'batch' | 'txn';

type Begin = Pick<AnsweredWrite, 'standpoint' | 'invokedMs'>;

/** Writes through any node of a site, and tells the checker what was answered. */
export class Writers {
  /** The highest revision of an answered write. */
  newest = 0;
  readonly #world: ClientWorld;
  readonly #clients: Clients;

  constructor(world: ClientWorld, clients: Clients) {
    this.#world = world;
    this.#clients = clients;
  }

  /** The keys must differ. Resolves with null if the outcome is a refusal or unknown. */
  write(
    site: Site,
    form: WriteForm,
    writes: readonly KeyWrite[],
    named = (target: WriteTarget): WriteTarget => target,
  ): Promise<Answer | null> {
    return this.#clients.ask(site, async ({ service, mirror }) => {
      const isForwarded = mirror.status().role !== 'source';
      const begin = { standpoint: mirror.role.state, invokedMs: this.#world.scheduler.nowMs };
      const answer = await write(named(service), commandOf(form, writes, service.partitionCount));
      if (answer instanceof CairnError) throw answer;
      this.#world.reached.count(`${form} write ${isForwarded ? 'through a mirror' : 'at a source'}`);
      this.#note(form, writes, answer, begin);
      return answer;
    });
  }

  #note(form: WriteForm, writes: readonly KeyWrite[], answer: Answer, begin: Begin): void {
    const { checker, scheduler } = this.#world;
    for (const [i, { key, value }] of writes.entries()) {
      const result = answer.results?.[i] ?? answer;
      if (result instanceof CairnError || (value === null && result.deleted !== true)) continue;
      const { revision } = form === 'txn' ? answer : result;
      this.newest = Math.max(this.newest, revision);
      checker.written({ key, revision, value, ...begin, returnedMs: scheduler.nowMs });
    }
  }
}

export function commandOf(form: WriteForm, writes: readonly KeyWrite[], partitions: number): Command {
  const operations = writes.map(({ key, value, ...expiry }) =>
    value === null
      ? ({ kind: 'delete', key: hashKey(Buffer.from(key), partitions), condition: null } as const)
      : { ...putOf(partitions, key, value, expiry), condition: null },
  );
  if (form === 'single') return operations[0]!;
  return form === 'batch'
    ? { kind: 'batch', operations }
    : { kind: 'txn', compares: [], success: operations, failure: [] };
}
