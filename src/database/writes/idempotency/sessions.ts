import { REVISIONS_PER_MS } from '../../../base/times.js';
import { readUint53, writeUint53 } from '../../../base/bytes.js';
import { CairnError } from '../../../base/errors.js';
import { bugPlanted } from '../../../base/mutations.js';
import { failpoint } from '../../../base/failpoints.js';
import { errorToWire, wire } from '../../../encoding/codec/client-protocol.js';
import type { Group } from '../../../replication/groups/group.js';
import { RETRIES } from '../../../storage/lsm/row-key.js';
import type { Command, Outcome, SessionCall } from '../../commands/command.js';
import { systemKey, type Key } from '../../commands/key.js';
import { NOT_HERE, payloadOf, type NeedsFetch, type State } from '../../commands/state.js';
import { answerBytes, answerNotKept, recordedAnswer, type RecordedAnswer } from './recorded-answer.js';
import type { Evaluation } from '../step.js';

/**
 * A slot is forgotten this long after its last write. Clients end their calls within an hour. The extra day
 * allows for a clock jump on a single node.
 */
const RETENTION = 25 * 3_600_000 * REVISIONS_PER_MS;
/** The answer of a transaction contains the values that it has read. A larger one is not kept. */
const MAX_ANSWER_BYTES = 64 << 10;
/** One partition may have all keys of a batch, so its answer may take this share of the room left in the entry. */
const BATCH_ANSWER_SHARE = 1 / 4;
const SEQUENCE_BYTES = 8;
/** The keys of other rows begin with another letter. */
const PREFIX = 's';
const SLOT_BYTES = 2;
/** How many slots are cached in memory, for all partitions together. */
const MAX_KNOWN = 200_000;

/** The last sequence number of each of a client's slots, as a leader knows it in one term. */
interface Known {
  readonly term: number;
  readonly sequences: number[];
}

interface Client {
  readonly name: string;
  /** Indexed by partition. */
  readonly known: Known[];
  /** The keys of its rows, by slot. Versions that were read from disk are looked up by identity. */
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
 */
export class Sessions {
  readonly #clients = new Map<string, Client>();
  /** The client of the last call: each write asks for it several times. */
  #last: Client | null = null;
  /** How many sequence numbers and keys are cached. */
  #size = 0;
  readonly #sequenceBytes = new Uint8Array(SEQUENCE_BYTES);

  /** Returns the recorded answer, or null for a write that is new. */
  recordOf(call: SessionCall, group: Group, state: State): RecordedAnswer | CairnError | NeedsFetch | null {
    if (bugPlanted('session-not-asked')) return null;
    const client = this.#clientOf(call);
    const last = sequencesOf(client, group)[call.slot];
    if (last !== undefined && last < call.sequence) return null;
    const version = state.read(this.#keyOf(client, call.slot), RETRIES);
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
    const client = this.#clientOf(call);
    rows.put(RETRIES, this.#keyOf(client, call.slot), payload, state.retentionStart(revision) + RETENTION, '');
    const sequences = sequencesOf(client, group);
    if (sequences[call.slot] === undefined) this.#grows();
    // This is also right if the entry is not appended after all: then the row is read once more.
    sequences[call.slot] = call.sequence;
  }

  #grows(): void {
    if (++this.#size <= MAX_KNOWN) return;
    this.#clients.clear();
    this.#last = null;
    this.#size = 0;
  }

  #clientOf({ client: name }: SessionCall): Client {
    if (this.#last?.name === name) return this.#last;
    let client = this.#clients.get(name);
    if (client === undefined) this.#clients.set(name, (client = { name, known: [], keys: [] }));
    this.#last = client;
    return client;
  }

  #keyOf({ name, keys }: Client, slot: number): Key {
    let key = keys[slot];
    if (key === undefined) {
      this.#grows();
      const bytes = Buffer.alloc(PREFIX.length + name.length + SLOT_BYTES);
      bytes.write(PREFIX + name, 'latin1');
      bytes.writeUInt16BE(slot, bytes.length - SLOT_BYTES);
      keys[slot] = key = systemKey(bytes);
    }
    return key;
  }
}

function sequencesOf({ known }: Client, { partition, raft: { term } }: Group): number[] {
  let before = known[partition];
  if (before === undefined || (before.term !== term && !bugPlanted('session-term-ignored'))) {
    known[partition] = before = { term, sequences: [] };
  }
  return before.sequences;
}

const LOST_ANSWER = wire.Response.encode({
  error: errorToWire(answerNotKept('its response was too large to keep for a retry')),
}).finish();
