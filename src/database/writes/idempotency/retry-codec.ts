import { copyBytes } from '../../../base/bytes.ts';
import { CairnError } from '../../../base/errors.ts';
import { MAX_SESSION_SLOTS, SESSION_CLIENT_BYTES } from '../../../encoding/codec/client-hot-codec.ts';
import type { RetryFields } from '../../../encoding/codec/peer-protocol.ts';
import type { Retry } from '../../commands/command.ts';
import { BY_KEY_BYTES, systemKey } from '../../commands/key.ts';
import { FINGERPRINT_BYTES, MAX_RECORD_KEY_BYTES } from './idempotency-keys.ts';

// The name of a write that may be repeated, as the message Retry of proto/peer.proto.

export function retryFields(retry: Retry | undefined): RetryFields | null {
  if (retry === undefined) return null;
  if (retry.by === 'key') return { recordKey: retry.rowKey.bytes, fingerprint: retry.fingerprint };
  const { client, slot, sequence, isRepeated } = retry;
  return { client: Buffer.from(client, 'latin1'), slot, sequence, repeated: isRepeated };
}

/** Whether both name the same write, and so have the same record. */
export function isSameRequest(a: Retry, b: Retry): boolean {
  if (a.by === 'key') return b.by === 'key' && BY_KEY_BYTES.isSame(a.rowKey.bytes, b.rowKey.bytes);
  return b.by === 'session' && a.client === b.client && a.slot === b.slot && a.sequence === b.sequence;
}

/** Copies the bytes. Throws `protocol_error` if the fields name no write. */
export function retryOf(fields: RetryFields | null | undefined): Retry | undefined {
  if (!fields) return undefined;
  const { recordKey, fingerprint, client, sequence } = fields;
  if (recordKey && recordKey.length <= MAX_RECORD_KEY_BYTES && fingerprint?.length === FINGERPRINT_BYTES) {
    return { by: 'key', name: '', rowKey: systemKey(copyBytes(recordKey)), fingerprint: copyBytes(fingerprint) };
  }
  const slot = fields.slot ?? 0;
  if (client?.length === SESSION_CLIENT_BYTES && slot < MAX_SESSION_SLOTS && sequence) {
    const name = Buffer.from(client).toString('latin1');
    return { by: 'session', client: name, slot, sequence, isRepeated: fields.repeated ?? false };
  }
  throw new CairnError(
    'protocol_error',
    'another node forwarded a retried write without an idempotency key or a session; the write was rejected',
  );
}
