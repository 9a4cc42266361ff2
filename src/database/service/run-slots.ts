// The session slots under which the leaders record the writes of a patch or a delete by a filter.
//
// Usually the slots derive from the client's own slot, so each step overwrites the records of the step before it. A
// JSON patch may also have to continue in another process, which knows neither that session nor its keys. With a *run
// id*, each key therefore has its own slots, which cost one small row for each key until the records expire. Each slot
// writes once, so the leader does not cache its row, and a split gives the row to one child (sessions.ts).
//
// A position in the key order would be smaller. But it cannot tell a patched key from a key that has failed, or that
// has begun to match behind the position, so a repeated run would report such keys as patched.
//
// A run id has the form REVISION-RANDOM-CHECKSUM: the revision of its dry run, and a checksum of its patch and
// its *origin*. The origin names the cluster and its last promotion, because a forced promotion loses records.

import { createHash } from 'node:crypto';
import { invalidRequest } from '../../base/errors.ts';
import { REVISIONS_PER_MS, type Revision } from '../../base/times.ts';
import { SESSION_CLIENT_BYTES } from '../../encoding/codec/client-hot-codec.ts';
import type { Random } from '../../ports/random.ts';
import type { Retry, SessionCall } from '../commands/command.ts';
import type { MatchChange, SlotOf } from './match-writes.ts';

/** The records of sessions are kept an hour longer, which allows a repeated run to be slower than the first run. */
const MAX_RUN_AGE = 24 * 3_600_000 * REVISIONS_PER_MS;
const RUN_ID = /^\d{1,16}-[0-9a-f]{16}-([0-9a-f]{8})$/;

export function slotsOfRequest(session: SessionCall): SlotOf {
  const client = clientOf(`slot ${session.slot}`, Buffer.from(session.client, 'latin1'));
  return ({ number }) => ({ client, slot: 2 * number, sequence: session.sequence });
}

/** The slots of the steps of an `updateOne`. Each step is recorded, even if it changes nothing. */
export function slotsOfCall(retry: Retry): (step: number) => SessionCall {
  const [client, sequence] =
    retry.by === 'session'
      ? [clientOfSlot(retry), retry.sequence]
      : [clientOf('steps', Buffer.concat([retry.fingerprint, retry.rowKey.bytes])), 1];
  return (slot) => ({ by: 'session', client, slot, sequence, isRepeated: true });
}

export function slotsOfRun(runId: string): SlotOf {
  return ({ key }) => ({ client: clientOf(`run ${runId}`, key), slot: 0, sequence: 1 });
}

/** What a run id is valid for. */
export interface RunScope extends Pick<MatchChange, 'change'> {
  readonly origin: string;
}

export function newRunId(revision: Revision, scope: RunScope, random: Pick<Random, 'uint32'>): string {
  const digits = [random.uint32(), random.uint32()].map((number) => number.toString(16).padStart(8, '0'));
  return `${revision}-${digits.join('')}-${checksumOf(scope)}`;
}

export function isRunIdOf(text: string, scope: RunScope): boolean {
  return RUN_ID.exec(text)?.[1] === checksumOf(scope);
}

/** Throws if the records of the run's first writes may have expired. */
export function checkRunAge(runId: string, now: Revision): void {
  const revision = Number.parseInt(runId, 10);
  if (now - revision <= MAX_RUN_AGE) return;
  throw invalidRequest(
    'runId: the run began more than 24 hours ago, so the nodes no longer know which keys it has patched. ' +
      `Exclude the patched keys with the filter, or skip all keys that were written after revision ${revision} ` +
      'with ifUnchangedSince',
  );
}

function checksumOf({ change, origin }: RunScope): string {
  return createHash('sha256')
    .update(JSON.stringify([change, origin]))
    .digest('hex')
    .slice(0, 8);
}

/** A client's name is random, so flipping some of its bits gives an unused name, at a fraction of the cost of a hash. */
function clientOfSlot({ client, slot }: SessionCall): string {
  const flipped = [0xff, slot >> 8, slot & 0xff].map((bits, i) => client.charCodeAt(i) ^ bits);
  return String.fromCharCode(...flipped) + client.slice(flipped.length);
}

function clientOf(label: string, bytes: Uint8Array): string {
  return createHash('sha256').update(`${label}:`).update(bytes).digest().toString('latin1', 0, SESSION_CLIENT_BYTES);
}
