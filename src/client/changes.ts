// Sends a patch or an update of one key. A node adds a small new value to its response if the client asks for it. A large
// value, or one that a node of an earlier release has written, takes a read at the revision of the write.

import { encodeRequestFrame } from '../encoding/codec/client-protocol.ts';
import type { Calls } from './calls.ts';
import { ClientError } from './errors.ts';
import { conditionMember, isUpdate, parsedEntry, wanted, type ChangeFields } from './fields.ts';
import { checkKnowsUpdates } from './node-version.ts';
import type { CallOptions, PatchOptions } from './options.ts';
import { versionOfKey } from './pending-writes.ts';
import type { Entry } from './results.ts';
import { stepOptions } from './step-options.ts';
import type { UnaryRequest } from './unary-call.ts';

type Changed = Entry<unknown> | { readonly revision: number };

export function sendChange(
  calls: Calls,
  key: Uint8Array,
  change: ChangeFields,
  options: PatchOptions,
): Promise<Changed> {
  const { returnValue } = options;
  const patch = { key, ...change, ...conditionMember(options), ...(returnValue && { returnValue }) };
  const written = calls.unary<Changed>(options, calls.routeTo(key), {
    isRead: false,
    versionsOf: versionOfKey(key),
    place: calls.order.begin(() => [key]),
    check: isUpdate(change) ? checkKnowsUpdates : undefined,
    encode: (id, session) => encodeRequestFrame({ id, patch, session }),
    decode: (response) => {
      const { revision, stored } = wanted(response.put, response);
      return (stored && parsedEntry(stored)) ?? { revision: revision ?? 0 };
    },
  });
  return returnValue ? calls.whileUnderWay(withValue(calls, key, written, options)) : written;
}

async function withValue(
  calls: Calls,
  key: Uint8Array,
  written: Promise<Changed>,
  options: CallOptions,
): Promise<Entry<unknown>> {
  const { clock } = calls.ports;
  const limits = calls.limitsOf(options);
  const dueMs = clock.monotonicMs() + limits.deadlineMs;
  const changed = await written;
  if ('value' in changed) return changed;
  const { revision } = changed;
  const left = stepOptions(limits, Math.max(1, Math.ceil(dueMs - clock.monotonicMs())));
  try {
    const read: UnaryRequest<Entry<unknown>> = {
      isRead: true,
      encode: (id) => encodeRequestFrame({ id, get: { key, at: revision } }),
      decode: (response) => wanted(parsedEntry(wanted(response.get, response)), response),
    };
    return await calls.unary(left, calls.routeTo(key), read, true);
  } catch (cause) {
    if (!(cause instanceof ClientError)) throw cause;
    const message = `the key was changed at revision ${revision}, but its new value could not be read: ${cause.message}`;
    throw new ClientError(cause.code, message, 'unknown', { cause, extra: { revision } });
  }
}
