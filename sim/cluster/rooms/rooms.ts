// The clients of chat rooms. They append messages, update the room, and compare it with filters. Their rivals
// are transactions across partitions, which lock the room, the key of a later message, or the range of all messages.
// A checkout appends in a transaction across partitions, which may abort at its other keys.

import { CairnError } from '../../../src/base/errors.ts';
import { prefixRange, type KeyRange } from '../../../src/base/key-ranges.ts';
import { SessionSlots } from '../../../src/client/session-slots.ts';
import type { Answer, Command, Compare, Patch, TxnOperation } from '../../../src/database/commands/command.ts';
import { hashKey, type Key } from '../../../src/database/commands/key.ts';
import { rangeCompareOf } from '../../../src/database/commands/range-compare.ts';
import type { Service } from '../../../src/database/service/service.ts';
import {
  checkRoom,
  FIRST_CHECKOUT,
  messageKey,
  SQUATTER,
  type RoomAnswer,
  type RoomKeys,
} from '../../checkers/appends.ts';
import { checkPhantoms, type ComparedRange } from '../../checkers/phantoms.ts';
import type { RowHistory } from '../../checkers/queries/row-history.ts';
import type { Scheduler } from '../../ports/scheduler.ts';
import type { Prng } from '../../prng.ts';
import { deletionOf, keyed, named, putOf, putOperation, write, writePoisoned } from '../../writing.ts';
import type { Reached } from '../reached.ts';
import { JobQueue } from './job-queue.ts';

const TAGS = ['7', '8'];
const SPEAKERS = ['ann', 'bob'];
/** So few products make the checkouts of different rooms reject each other. */
const PRODUCTS = ['tea', 'milk', 'rice'];
const ACTIONS = [
  'append',
  'append',
  'checkout',
  'checkout',
  'checkout',
  'join',
  'speakers',
  'filter',
  'range',
  'squat',
];
const CLIENTS = 4;
const ATTEMPTS = 4;
/** A client repeats a call after one of these times, so that several attempts are in progress at once. */
const FIRST_TIMEOUTS_MS = [3, 30, 1000];
const RETRY_MS = 50;
/** A room has at most this many members, because the smallest entries of a run must hold it. */
const MAX_JOINS = 60;

export interface RoomsOptions {
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly reached: Reached;
  /** All keys of the rooms begin with this. */
  readonly prefix: string;
  readonly longestPauseMs: number;
  /** Whether some retries carry an idempotency key instead of a session. */
  readonly usesIdempotencyKeys: boolean;
  /** Calls any node. Resolves with null if the outcome is unknown. */
  readonly ask: <T>(call: (service: Service) => Promise<T>) => Promise<T | CairnError | null>;
}

interface Room extends RoomKeys {
  readonly answers: RoomAnswer[];
  joins: number;
}

/** Builds a command for a node with this many partitions. */
type Build = (partitions: number) => Command;

export class Rooms {
  readonly #options: RoomsOptions;
  readonly #rooms: Room[];
  readonly #ranges: ComparedRange[] = [];
  readonly #slots: SessionSlots;
  readonly #jobs: JobQueue;
  #lastId = 0;
  #isStopped = false;
  #running: Promise<unknown> = Promise.resolve();

  constructor(options: RoomsOptions) {
    this.#options = options;
    this.#slots = new SessionSlots(options.prng);
    this.#jobs = new JobQueue(options);
    this.#rooms = TAGS.map((tag) => ({
      room: `${options.prefix}{${tag}}`,
      counter: `${options.prefix}{${tag}}:last`,
      prefix: `${options.prefix}{${tag}}:message:`,
      orders: `${options.prefix}order:${tag}:`,
      answers: [],
      joins: 0,
    }));
  }

  start(): void {
    const clients = Array.from({ length: CLIENTS }, () => this.#run());
    clients.push(this.#jobs.run(() => this.#isStopped));
    this.#running = Promise.all(clients).catch((error: unknown) => this.#options.scheduler.fail(error));
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }

  /** Call it when all intents are resolved. If the history may lack answered writes, only its rows are checked. */
  check(history: RowHistory, { mayLoseWrites = false } = {}): void {
    for (const room of this.#rooms) checkRoom(room, history, mayLoseWrites ? [] : room.answers, mayLoseWrites);
    this.#jobs.check(history, mayLoseWrites);
    const rows = history.keysUnder(this.#options.prefix).flatMap((key) => history.versionsOf(key));
    if (!mayLoseWrites) checkPhantoms(this.#ranges, rows);
  }

  async #run(): Promise<void> {
    const { scheduler, prng, longestPauseMs } = this.#options;
    while (!this.#isStopped) {
      await scheduler.sleep(1 + prng.unit() * longestPauseMs);
      await this.#act(prng.pick(this.#rooms));
    }
  }

  #act(room: Room): Promise<void> {
    switch (this.#options.prng.pick(ACTIONS)) {
      case 'checkout':
        return this.#checkout(room);
      case 'join':
        return room.joins++ < MAX_JOINS ? this.#join(room) : this.#changeSpeakers(room);
      case 'speakers':
        return this.#changeSpeakers(room);
      case 'filter':
        return this.#compareAcrossPartitions(room);
      case 'range':
        return this.#lockMessages(room);
      case 'squat':
        return this.#squat(room);
      default:
        return this.#append(room);
    }
  }

  async #append(room: Room): Promise<void> {
    const { prng, reached } = this.#options;
    const id = ++this.#lastId;
    const speaker = prng.chance(0.3) ? prng.pick(SPEAKERS) : null;
    const answer = await this.#persist('appends', (partitions) =>
      txnOf(speaker === null ? [] : [hasSpeaker(room, speaker, partitions)], [appendOf(room, id, partitions)]),
    );
    if (answer instanceof CairnError && answer.code === 'patch_failed') {
      reached.count('appends whose key existed');
      return this.#evict(await this.#nextKey(room));
    }
    if (!isAnswer(answer)) return;
    const { revision, succeeded = false, results } = answer;
    if (speaker !== null) room.answers.push({ kind: 'filter', speaker, succeeded, revision });
    if (!succeeded) return reached.count('appends stopped by a filter');
    room.answers.push({ kind: 'append', id, number: numberOf(results![0] as Answer), revision });
  }

  /** Only one of the two branches appends. */
  async #checkout(room: Room): Promise<void> {
    const { prng, reached, prefix } = this.#options;
    const id = FIRST_CHECKOUT + ++this.#lastId;
    const stocks = [prng.pick(PRODUCTS), prng.pick(PRODUCTS)].map((product) => `${prefix}stock:${product}`);
    const [appendsIfTrue, mustFail] = [prng.chance(0.7), prng.chance(0.1)];
    const since = prng.chance(0.2) ? await this.#revisionOf(prefixRange(room.prefix)) : null;
    const compared = prng.pick([room.counter, `${prefix}absent:c`, ...stocks]);
    const answer = await this.#persist('checkouts', (partitions) => {
      const writes: TxnOperation[] = [
        ...stocks.map((stock) => ({ kind: 'increment', key: keyOf(stock, partitions), path: '', by: -1 }) as const),
        putOperation(partitions, room.orders + id, String(id)),
        appendOf(room, id, partitions),
        ...(mustFail
          ? [{ ...updateOf(keyOf(`${prefix}absent:d`, partitions), { $inc: { n: 1 } }), upsert: false }]
          : []),
      ];
      const compare: Compare =
        since === null
          ? { target: 'exists', key: keyOf(compared, partitions), exists: true }
          : rangeCompareOf(prefixRange(room.prefix), since, partitions);
      return {
        kind: 'txn',
        compares: [compare],
        success: appendsIfTrue ? writes : [],
        failure: appendsIfTrue ? [] : writes,
      };
    });
    if (answer instanceof CairnError && answer.code === 'key_not_found') return reached.count('checkouts aborted');
    if (!isAnswer(answer)) return;
    const { revision, succeeded = false, results } = answer;
    const hasAppended = succeeded === appendsIfTrue;
    // The comparison precedes the transaction's own append.
    if (since !== null) this.#noteRange(room, since, { revision: hasAppended ? revision - 1 : revision, succeeded });
    if (!hasAppended) return reached.count('checkouts in the branch without an append');
    room.answers.push({ kind: 'append', id, number: numberOf(results!.at(-1) as Answer), revision });
  }

  async #join(room: Room): Promise<void> {
    const id = ++this.#lastId;
    const answer = await this.#update(room, { $inc: { joins: 1 }, $addToSet: { members: id } });
    if (isAnswer(answer)) room.answers.push({ kind: 'join', id, revision: answer.revision });
  }

  async #changeSpeakers(room: Room): Promise<void> {
    const { prng } = this.#options;
    await this.#update(room, { [prng.pick(['$addToSet', '$pull'])]: { speakers: prng.pick(SPEAKERS) } });
  }

  #update({ room }: Room, update: object): Promise<Answer | CairnError | null> {
    const others = this.#options.prng.chance(0.3) ? this.#elsewhere() : null;
    if (others === null && this.#options.prng.chance(0.4)) return this.#updateInBatch(room, update);
    return this.#persist(others === null ? 'updates' : 'updates in a transaction', (partitions) => {
      const patch = updateOf(keyOf(room, partitions), update);
      return others === null ? patch : txnOf([], [patch, ...others(partitions)]);
    });
  }

  /** The other operations of the batch fail by their condition, often in another partition. */
  async #updateInBatch(room: string, update: object): Promise<Answer | CairnError | null> {
    const others = this.#elsewhere();
    const answer = await this.#persist('updates in a batch', (partitions) => {
      const failing = others(partitions).map(
        ({ key }) => ({ kind: 'delete', key, condition: { exists: true } }) as const,
      );
      return { kind: 'batch', operations: [updateOf(keyOf(room, partitions), update), ...failing] };
    });
    return isAnswer(answer) ? answer.results![0]! : answer;
  }

  async #compareAcrossPartitions(room: Room): Promise<void> {
    const speaker = this.#options.prng.pick(SPEAKERS);
    const others = this.#elsewhere();
    const answer = await this.#once((partitions) => txnOf([hasSpeaker(room, speaker, partitions)], others(partitions)));
    if (!isAnswer(answer)) return;
    room.answers.push({ kind: 'filter', speaker, succeeded: answer.succeeded === true, revision: answer.revision });
    this.#options.reached.count('filters compared in a transaction');
  }

  async #lockMessages(room: Room): Promise<void> {
    const range = prefixRange(room.prefix);
    const since = await this.#revisionOf(range);
    if (since === null) return;
    const others = this.#elsewhere();
    const answer = await this.#once((partitions) =>
      txnOf([rangeCompareOf(range, since, partitions)], others(partitions)),
    );
    if (isAnswer(answer)) this.#noteRange(room, since, answer);
  }

  async #revisionOf(range: KeyRange): Promise<number | null> {
    const since = await this.#options.ask(async (service) => {
      const scan = await service.openScan({ ...range, at: 0, reverse: false, keysOnly: true });
      scan.close();
      return scan.revision;
    });
    return typeof since === 'number' ? since : null;
  }

  #noteRange({ prefix }: Room, since: number, { revision, succeeded = false }: Answer): void {
    const endKey = Buffer.from(prefixRange(prefix).endKey!).toString();
    this.#ranges.push({ startKey: prefix, endKey, since, revision, succeeded });
    this.#options.reached.count(`ranges of appends found ${succeeded ? 'unchanged' : 'changed'}`);
  }

  /** Takes the key of the next message, without a lock on the counter. */
  async #squat(room: Room): Promise<void> {
    const name = await this.#nextKey(room);
    if (name === null) return;
    const others = this.#elsewhere();
    await this.#once((partitions) =>
      txnOf(
        // The first key chooses the primary partition, so the key of the message mostly gets an intent.
        [others(partitions)[0]!.key, keyOf(name, partitions)].map((key) => ({ target: 'exists', key, exists: false })),
        [putOperation(partitions, name, SQUATTER), ...others(partitions)],
      ),
    );
    await this.#evict(name);
  }

  async #evict(name: string | null): Promise<void> {
    if (name === null) return;
    await this.#once((partitions) =>
      txnOf(
        [{ target: 'value', key: keyOf(name, partitions), path: '', operator: '=', value: Buffer.from(SQUATTER) }],
        [deletionOf(partitions, name)],
      ),
    );
  }

  #nextKey(room: Room): Promise<string | null> {
    const reading = this.#options.ask(async (service) => {
      const counter = await service.get(keyOf(room.counter, service.partitionCount), { at: 0 });
      return messageKey(room, Number(Buffer.from(counter?.value ?? '0').toString()) + 1);
    });
    return reading.then((name) => (typeof name === 'string' ? name : null));
  }

  /** Deletions of absent keys, which take a transaction to other partitions and change nothing there. */
  #elsewhere(): (partitions: number) => TxnOperation[] {
    const { prefix, prng } = this.#options;
    const names = ['a', 'b'].map((name) => `${prefix}absent:${name}${prng.below(100)}`);
    return (partitions) => names.map((name) => deletionOf(partitions, name));
  }

  #once(build: Build): Promise<Answer | CairnError | null> {
    return this.#options.ask((service) => write(service, build(service.partitionCount)));
  }

  /** Repeats the call while its response is late or its outcome unknown, as the TypeScript client does. */
  async #persist(what: string, build: Build): Promise<Answer | CairnError | null> {
    const { scheduler, prng, reached, ask, usesIdempotencyKeys } = this.#options;
    const name = this.#slots.take()!;
    const key = usesIdempotencyKeys && prng.chance(0.5) ? `room-${name.slot}-${name.sequence}` : null;
    let timeoutMs = prng.pick(FIRST_TIMEOUTS_MS);
    let answer: Answer | CairnError | null = null;
    for (let attempt = 0; attempt < ATTEMPTS; attempt++, timeoutMs *= 6) {
      const sent = { ...name, repeated: attempt > 0 };
      const asking = ask((service) =>
        writePoisoned(key === null ? named(service, sent) : keyed(service, key), build(service.partitionCount)),
      );
      asking.catch((error: unknown) => scheduler.fail(error));
      answer = await Promise.race([asking, scheduler.sleep(timeoutMs).then(() => null)]);
      if (isAnswer(answer)) reached.count(`${what} answered${attempt > 0 ? ' after a retry' : ''}`);
      if (isAnswer(answer) || answer?.code === 'patch_failed' || answer?.code === 'key_not_found') break;
      if (answer !== null) reached.count(`${what} refused: ${answer.code}`);
      await scheduler.sleep(prng.unit() * RETRY_MS);
    }
    this.#slots.giveBack(name);
    return answer;
  }
}

function isAnswer(outcome: Answer | CairnError | null): outcome is Answer {
  return outcome !== null && !(outcome instanceof CairnError);
}

function numberOf({ found }: Answer): number {
  return Number(Buffer.from(found!.value).toString());
}

function keyOf(name: string, partitions: number): Key {
  return hashKey(Buffer.from(name), partitions);
}

function txnOf(compares: readonly Compare[], success: readonly TxnOperation[]): Command {
  return { kind: 'txn', compares, success, failure: [] };
}

function updateOf(key: Key, update: object): Patch & { readonly condition: null } {
  const patch = Buffer.from(JSON.stringify(update));
  return { kind: 'patch', format: 'update', key, patch, upsert: true, expiry: null, condition: null };
}

function hasSpeaker({ room }: RoomKeys, speaker: string, partitions: number): Compare {
  return { target: 'filter', key: keyOf(room, partitions), filter: JSON.stringify({ speakers: speaker }) };
}

function appendOf({ counter, prefix }: RoomKeys, id: number, partitions: number): TxnOperation {
  return { kind: 'append', key: keyOf(counter, partitions), put: putOf(partitions, prefix, String(id)) };
}
