import { REVISIONS_PER_MS } from '../../../base/times.ts';
import { readUint53, writeUint53 } from '../../../base/bytes.ts';
import { CairnError } from '../../../base/errors.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import { failpoint } from '../../../base/failpoints.ts';
import { errorToWire, wire } from '../../../encoding/codec/client-protocol.ts';
import type { Group } from '../../../replication/groups/group.ts';
import { RETRIES } from '../../../storage/lsm/row-key.ts';
import { hasOneKey, type Command, type Outcome, type SessionCall } from '../../commands/command.ts';
import { systemKey, type Key } from '../../commands/key.ts';
import { NOT_HERE, payloadOf, type NeedsFetch, type State } from '../../commands/state.ts';
import { answerBytes, answerNotKept, recordedAnswer, type RecordedAnswer } from './recorded-answer.ts';
import { firstWriteKeyOf } from './row-placement.ts';
import type { Evaluation } from '../step.ts';

/**
 * A slot is forgotten this long after its last write. Clients end their calls within an hour. The extra day
 * allows for a clock jump on a single node.
 */
const RETENTION = 25 * 3_600_000 * REVISIONS_PER_MS;
/** The answer of a transaction contains the values that it has read. A larger one is not kept. */
const MAX_ANSWER_BYTES = 64 << 10;
/** One partition may have all keys of a batch, so its answer may take this share of the room left in the entry. */
const BATCH_ANSWER_SHARE = 1 / 4;
export const SEQUENCE_BYTES = 8;
/** The keys of other rows begin with another letter. */
const PREFIX = 's'.charCodeAt(0);
const SLOT_BYTES = 2;
/** For all partitions together. That is enough for about 40,000 slots, and a full cache is emptied. */
export const MAX_SESSION_CACHE_BYTES: number = 12 << 20;
/** The heap that the cache needs for a client, for a client in a partition, for a key, and for an element of a list. */
const CACHED_BYTES = { client: 420, known: 250, key: 280, element: 12 };

/** The last sequence number of each of a client's slots, as a leader knows it in one term. */
interface Known {
  readonly term: number;
  readonly sequences: number[];
}

interface Client {
  readonly name: string;
  /** Indexed by partition. */
  readonly known: Known[];
  /** The keys of its rows, by slot, so that a write allocates and hashes no key. */
  readonly keys: Key[];
}

/**
 * Remembers the writes that clients repeat by themselves. Each of a client's writes in progress has
 * another slot, and each slot has one row in a partition. A row is written in the entry of its
 * write, over that of the slot's last write, so it costs little:
 *
 *   sequence   u64, little endian
 *   answer     recorded-answer.ts
 *
 * The first attempt of a write that changes nothing leaves no row, as it may be evaluated again.
 * The answer to a later attempt is always recorded: the first one may still arrive, and must not
 * take effect after the client was told that it was refused.
 *
 * A slot's row also rejects the slot's earlier writes, whichever keys they have, so a split copies the row to every
 * child. The first write of a slot has no earlier writes. If it has one key, it therefore gets a *first-write row*,
 * which follows that key in a split. A patch with a run id has millions of slots that write once (run-slots.ts).
 */
export class Sessions {
  /** Has only the clients with a slot that has written twice. */
  readonly #clients = new Map<string, Client>();
  /** The client of the last call: each write asks for it several times. */
  #last: Client | null = null;
  #cachedBytes = 0;
  readonly #sequenceBytes = new Uint8Array(SEQUENCE_BYTES);

  /** Returns the recorded answer, or null for a write that is new. */
  recordOf(
    command: Command,
    call: SessionCall,
    group: Group,
    state: State,
  ): RecordedAnswer | CairnError | NeedsFetch | null {
    if (bugPlanted('session-not-asked')) return null;
    const isFirst = call.sequence === 1;
    const last = isFirst ? undefined : this.#sequencesOf(call, group)[call.slot];
    if (last !== undefined && last < call.sequence) return null;
    const slotKey = isFirst ? slotKeyOf(call) : this.#cachedKeyOf(call);
    // The slot's row comes first. It may have a later write, or a first write that a release before 0.8.0 has stored.
    let version = state.read(slotKey, RETRIES);
    if (version === null && isFirst && hasOneKey(command))
      version = state.read(firstWriteKeyOf(command.key, slotKey), RETRIES);
    if (version === NOT_HERE) return 'needs-fetch';
    if (version === null) return null;
    const payload = payloadOf(version);
    const sequence = readUint53(payload, 0);
    if (sequence < call.sequence) return null;
    if (sequence > call.sequence) {
      if (bugPlanted('session-late-write-taken')) return null;
      return new CairnError(
        'deadline_exceeded',
        'a delayed copy of an earlier write request arrived after the same client had sent a newer write, ' +
          'so this copy was not executed',
      );
    }
    failpoint('store-write-repeated');
    return recordedAnswer(payload.subarray(SEQUENCE_BYTES), version.revision);
  }

  /** Adds the row for an outcome. */
  record(
    command: Command,
    call: SessionCall,
    outcome: Outcome,
    { group, state, limits, revision, rows }: Evaluation,
  ): void {
    const isChange = rows.count > 0;
    if (!isChange && (!call.isRepeated || bugPlanted('session-refusal-forgotten'))) return;
    const whole = answerBytes(command, outcome, isChange);
    const batchBytes = command.kind === 'batch' ? (limits.maxEntryBytes - rows.length) * BATCH_ANSWER_SHARE : 0;
    const answer = whole.length > Math.max(MAX_ANSWER_BYTES, batchBytes) ? LOST_ANSWER : whole;
    const payload = answer.length === 0 ? this.#sequenceBytes : new Uint8Array(SEQUENCE_BYTES + answer.length);
    writeUint53(payload, 0, call.sequence);
    payload.set(answer, SEQUENCE_BYTES);
    const key = call.sequence === 1 ? firstKeyOf(command, call) : this.#remember(call, group);
    rows.put(RETRIES, key, payload, state.retentionStart(revision) + RETENTION, '');
  }

  /** Returns the key of the slot's row. If the entry is not appended after all, that row is only read once more. */
  #remember(call: SessionCall, group: Group): Key {
    this.#setElement(this.#sequencesOf(call, group), call.slot, call.sequence);
    return this.#cachedKeyOf(call);
  }

  #clientOf({ client: name }: SessionCall): Client {
    if (this.#cachedBytes > MAX_SESSION_CACHE_BYTES) {
      this.#clients.clear();
      this.#last = null;
      this.#cachedBytes = 0;
    }
    if (this.#last?.name === name) return this.#last;
    let client = this.#clients.get(name);
    if (client === undefined) {
      this.#clients.set(name, (client = { name, known: [], keys: [] }));
      this.#cachedBytes += CACHED_BYTES.client;
    }
    this.#last = client;
    return client;
  }

  #sequencesOf(call: SessionCall, { partition, raft: { term } }: Group): number[] {
    const { known } = this.#clientOf(call);
    let before = known[partition];
    if (before === undefined || (before.term !== term && !bugPlanted('session-term-ignored'))) {
      this.#setElement(known, partition, (before = { term, sequences: [] }));
      this.#cachedBytes += CACHED_BYTES.known;
    }
    return before.sequences;
  }

  #cachedKeyOf(call: SessionCall): Key {
    const { keys } = this.#clientOf(call);
    let key = keys[call.slot];
    if (key === undefined) {
      this.#setElement(keys, call.slot, (key = slotKeyOf(call)));
      this.#cachedBytes += CACHED_BYTES.key;
    }
    return key;
  }

  /** The gaps of a list count too, because V8 may allocate them. */
  #setElement<T>(list: T[], index: number, element: T): void {
    if (index >= list.length) this.#cachedBytes += (index + 1 - list.length) * CACHED_BYTES.element;
    list[index] = element;
  }
}

function firstKeyOf(command: Command, call: SessionCall): Key {
  return hasOneKey(command) ? firstWriteKeyOf(command.key, slotKeyOf(call)) : slotKeyOf(call);
}

export function slotKeyOf({ client, slot }: SessionCall): Key {
  const bytes = new Uint8Array(1 + client.length + SLOT_BYTES);
  bytes[0] = PREFIX;
  for (let i = 0; i < client.length; i++) bytes[1 + i] = client.charCodeAt(i);
  bytes[bytes.length - 2] = slot >>> 8;
  bytes[bytes.length - 1] = slot & 0xff;
  return systemKey(bytes);
}

export const LOST_ANSWER: Uint8Array = wire.Response.encode({
  error: errorToWire(answerNotKept('its response was too large to keep for a retry')),
}).finish();
