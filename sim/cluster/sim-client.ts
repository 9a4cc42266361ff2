import { CairnError } from '../../src/base/errors.ts';
import { revisionToMs } from '../../src/base/times.ts';
import type { Prng } from '../prng.ts';
import type { Service } from '../../src/database/service/service.ts';
import type { Condition as StoreCondition } from '../../src/database/commands/condition.ts';
import { hashKey, type Key } from '../../src/database/commands/key.ts';
import { SessionSlots, type NamedWrite } from '../../src/client/session-slots.ts';
import {
  batch,
  keyed,
  mergeWhole,
  named,
  put,
  putOperation,
  remove,
  write as writeCommand,
  written,
  type WriteTarget,
  type Written,
} from '../writing.ts';
import type { Condition, Outcome } from '../checkers/operation.ts';
import type { TransactionCall, TransactionOutcome } from '../checkers/transaction.ts';
import type { Scheduler } from '../ports/scheduler.ts';
import { scanPages } from './client-scan.ts';
import { askTransaction, partitionsOf } from './client-transaction.ts';
import type { BatchEntry, ClusterClient, ScanOutcome, ScanRange, StaleOutcome } from './cluster-client.ts';
import type { ClientCalls } from './front-door.ts';
import { Host, type Running } from './host.ts';
import type { Reached } from './reached.ts';

const TIMEOUT_MS = 4_000;
const EXPORT_SHARE = 0.8;
const PATCHED_SHARE = 0.1;
/** The share of writes that are retried when their response is late, and the initial timeout. */
const NAMED_SHARE = 0.5;
const NAMED_TIMEOUT_MS = [10, 100, 1000];
const LONGEST_PAUSE_MS = 50;

/** The part of a simulated cluster that its clients use. */
interface ReachableCluster {
  readonly hosts: readonly Host[];
  readonly groups: number;
  readonly reached: Reached;
  readonly exportsWithWorkers: boolean;
  readonly usesIdempotencyKeys: boolean;
  enter(running: Running, user: string): ClientCalls;
  rangeStart(startKey: string): string;
}

/** A client that sends each call to a random node, which forwards the call if necessary. */
export class SimClient implements ClusterClient {
  readonly #cluster: ReachableCluster;
  readonly #scheduler: Scheduler;
  readonly #prng: Prng;
  readonly #node: string | null;
  readonly #user: string;
  readonly #names: SessionSlots;

  constructor(cluster: ReachableCluster, scheduler: Scheduler, prng: Prng, node: string | null, user: string) {
    this.#user = user;
    this.#node = node;
    this.#cluster = cluster;
    this.#scheduler = scheduler;
    this.#prng = prng;
    this.#names = new SessionSlots(prng);
  }

  put(name: string, value: string, condition: Condition | null, ttlSeconds = 0): Promise<Outcome> {
    const options = { ttlSeconds, condition: storeCondition(condition) };
    // A merge patch that is not an object becomes the value, so it does what a put does.
    const write = this.#prng.chance(PATCHED_SHARE) ? mergeWhole : put;
    return this.#write(
      (service) => write(service, name, JSON.stringify(value), options),
      ({ revision }) => ({ kind: 'written', revision }),
    );
  }

  delete(name: string, condition: Condition | null): Promise<Outcome> {
    return this.#write(
      (service) => remove(service, name, storeCondition(condition)),
      ({ revision, deleted }) => (deleted ? { kind: 'deleted', revision } : { kind: 'nothing' }),
    );
  }

  async deleteUnchanged(name: string, upTo: number): Promise<Outcome | null> {
    const outcome = await this.#persist(async (target): Promise<Outcome | { readonly kind: 'spared' }> => {
      const answer = await writeCommand(target, { kind: 'deleteUnchanged', keys: [keyOf(target, name)], upTo });
      if (answer instanceof CairnError) return outcomeOf(answer);
      return answer.deletedCount === 1 ? { kind: 'deleted', revision: answer.revision } : { kind: 'spared' };
    });
    this.#cluster.reached.count(`page of a range delete ${outcome.kind}`);
    return outcome.kind === 'spared' || outcome.kind === 'failed' ? null : outcome;
  }

  async get(name: string): Promise<Outcome> {
    const running = this.#anyNode();
    if (running === null) return this.#refused();
    const read = this.#ask(running, (service) => service.get(keyOf(service, name), { at: 0 })).then(
      (version): Outcome =>
        version === null
          ? { kind: 'absent' }
          : {
              kind: 'found',
              value: JSON.parse(Buffer.from(version.value).toString()) as string,
              revision: version.revision,
            },
      (error: unknown): Outcome => this.#failed(error),
    );
    return Promise.race([read, this.#timeout<Outcome>({ kind: 'failed' })]);
  }

  async staleGet(name: string): Promise<StaleOutcome> {
    const running = this.#anyNode();
    if (running === null) {
      await this.#refused();
      return { kind: 'failed' };
    }
    let stalenessMs = 0;
    const onStaleness = (ms: number): void => void (stalenessMs = ms);
    const read = this.#ask(running, (service) =>
      service.get(keyOf(service, name), { at: 0, consistency: 'stale', onStaleness }),
    ).then(
      (version): StaleOutcome =>
        version === null
          ? { kind: 'absent', stalenessMs, historyFloorMs: this.#historyFloorMs() }
          : {
              kind: 'found',
              value: JSON.parse(Buffer.from(version.value).toString()) as string,
              revision: version.revision,
              stalenessMs,
            },
      (error: unknown): StaleOutcome => this.#failed(error),
    );
    return Promise.race([read, this.#timeout<StaleOutcome>({ kind: 'failed' })]);
  }

  async batch(entries: readonly BatchEntry[]): Promise<readonly Outcome[]> {
    const running = this.#anyNode();
    if (running === null) {
      const refused = await this.#refused();
      return entries.map(() => refused);
    }
    const done = this.#ask(running, async (service) => {
      const { partitionCount } = service;
      const operations = entries.map(({ key, value }) => putOperation(partitionCount, key, JSON.stringify(value)));
      // Two batches in one loop turn share entries, as those of HTTP do.
      const half = operations.length / 2;
      const halves = Number.isInteger(half) ? [operations.slice(0, half), operations.slice(half)] : [operations];
      const answers = halves.map((some) =>
        batch(service, some, halves.length > 1).catch((error: unknown) => {
          if (!(error instanceof CairnError)) throw error;
          return some.map(() => written(error));
        }),
      );
      const results = (await Promise.all(answers)).flat();
      return results.map(({ error, revision }): Outcome =>
        error === null ? { kind: 'written', revision } : outcomeOf(error),
      );
    });
    const answered = done.catch((error: unknown) => {
      if (!(error instanceof CairnError)) throw error;
      return entries.map(() => outcomeOf(error));
    });
    const unknown = entries.map((): Outcome => ({ kind: 'unknown' }));
    return Promise.race([answered, this.#timeout(unknown)]);
  }

  scan(range: ScanRange): Promise<ScanOutcome> {
    return scanPages(
      async (ask) => {
        const running = this.#anyNode();
        if (running === null) {
          await this.#refused();
          return null;
        }
        const answer = this.#ask(running, ask).catch((error: unknown) => {
          if (!(error instanceof CairnError)) this.#scheduler.fail(error);
          this.#failed(error);
          return null;
        });
        return Promise.race([answer, this.#timeout(null)]);
      },
      { ...range, startKey: this.#cluster.rangeStart(range.startKey) },
      this.#cluster.exportsWithWorkers && this.#prng.chance(EXPORT_SHARE),
    );
  }

  async transact(call: TransactionCall): Promise<TransactionOutcome> {
    const outcome = await this.#persist((target) => askTransaction(target, call));
    const isLocal = partitionsOf(call, this.#cluster.groups) === 1;
    const where = isLocal ? 'one partition' : 'several partitions';
    this.#cluster.reached.count(`transaction in ${where} ${outcome.kind}`);
    return outcome;
  }

  #write(
    ask: (target: WriteTarget) => Promise<Written>,
    outcomeOfWritten: (written: Written) => Outcome,
  ): Promise<Outcome> {
    return this.#persist(async (target): Promise<Outcome> => {
      const result = await ask(target);
      return result.error === null ? outcomeOfWritten(result) : outcomeOf(result.error);
    });
  }

  /**
   * Sends some writes once, and retries others until they are answered. As with the real client, a retried write
   * carries an id by which nodes deduplicate it.
   */
  async #persist<T extends { readonly kind: string }>(
    ask: (target: WriteTarget) => Promise<T>,
  ): Promise<T | { readonly kind: 'failed' | 'unknown' }> {
    const isNamed = this.#prng.chance(NAMED_SHARE);
    const endMs = this.#scheduler.nowMs + TIMEOUT_MS;
    const name = this.#names.take()!;
    let timeoutMs = isNamed ? this.#prng.pick(NAMED_TIMEOUT_MS) : TIMEOUT_MS;
    let isUncertain = false;
    for (;;) {
      const running = this.#anyNode();
      const leftMs = Math.max(0, endMs - this.#scheduler.nowMs);
      if (running === null) await this.#refused();
      else {
        // The id is copied, because the next call may reuse the slot before the node receives this call.
        const sent = { ...name };
        const answer = this.#ask(running, (service) => ask(isNamed ? this.#withName(service, sent) : service));
        const late = this.#scheduler.sleep(Math.min(leftMs, timeoutMs)).then(() => ({ kind: 'unknown' }) as const);
        const outcome = await Promise.race([answer, late]);
        const isOpen = outcome.kind === 'unknown' || (outcome.kind === 'failed' && isUncertain);
        if (!isNamed || !isOpen) {
          this.#names.giveBack(name);
          return outcome;
        }
        isUncertain = name.repeated = true;
        timeoutMs *= 4;
      }
      if (!isUncertain || this.#scheduler.nowMs >= endMs) {
        this.#names.giveBack(name);
        return { kind: isUncertain ? 'unknown' : 'failed' };
      }
      await this.#scheduler.sleep(this.#prng.unit() * LONGEST_PAUSE_MS);
    }
  }

  #withName(service: WriteTarget, name: NamedWrite): WriteTarget {
    if (!this.#cluster.usesIdempotencyKeys) return named(service, name);
    if (name.repeated) this.#cluster.reached.count('writes repeated with an Idempotency-Key');
    return keyed(service, `${Buffer.from(name.client).toString('hex')}-${name.slot}-${name.sequence}`);
  }

  /** Calls the node as this client's user. */
  #ask<T>(running: Running, ask: (service: ClientCalls) => Promise<T>): Promise<T> {
    return arriving(running, () => ask(this.#cluster.enter(running, this.#user)));
  }

  #historyFloorMs(): number {
    const floors = this.#cluster.hosts.map(({ running }) => running?.node.engine.history.floor ?? 0);
    return revisionToMs(Math.max(...floors));
  }

  #anyNode(): Running | null {
    const { hosts } = this.#cluster;
    if (this.#node !== null) return hosts.find(({ name }) => name === this.#node)?.running ?? null;
    return this.#prng.pick([...hosts]).running;
  }

  /** A read got this error. */
  #failed(error: unknown): { readonly kind: 'failed' } {
    const isDamaged = error instanceof CairnError && error.code === 'corruption';
    if (isDamaged) this.#cluster.reached.count('reads of damaged blocks refused');
    return { kind: 'failed' };
  }

  #refused(): Promise<Outcome> {
    return this.#scheduler.sleep(5).then(() => ({ kind: 'failed' }));
  }

  #timeout<T>(answer: T): Promise<T> {
    return this.#scheduler.sleep(TIMEOUT_MS).then(() => answer);
  }
}

/** Delivers a request when the node's process next runs. If the node has ended by then, the promise never settles. */
export function arriving<T>(running: Running, ask: () => Promise<T>): Promise<T> {
  const { machine } = running;
  return new Promise((resolve, reject) => {
    machine.events.arrive(() => {
      if (running.hasEnded) return;
      // Answers of a dead process are lost.
      ask().then(
        (answer) => {
          if (!machine.disk.isOff) resolve(answer);
        },
        (error: unknown) => {
          if (!machine.disk.isOff) reject(error);
        },
      );
    });
  });
}

function keyOf(service: Pick<Service, 'partitionCount'>, name: string): Key {
  return hashKey(Buffer.from(name), service.partitionCount);
}

function storeCondition(condition: Condition | null): StoreCondition | null {
  switch (condition?.kind) {
    case undefined:
      return null;
    case 'revision':
      return { revisions: [condition.revision] };
    case 'absent':
      return { absent: true };
    case 'present':
      return { exists: true };
  }
}

function outcomeOf(error: CairnError): Outcome {
  if (error.code === 'precondition_failed') {
    return { kind: 'conflict', revision: Number(error.extra?.['currentRevision'] ?? 0) };
  }
  if (error.code === 'schema_violation') return { kind: 'failed', violates: true };
  return error.code === 'deadline_exceeded' ? { kind: 'unknown' } : { kind: 'failed' };
}
