// A PUT takes {"value": ..., "ttl": ...}, but a batch takes bare values. Such an object is a valid value, so the batch
// stores it, and the response explains the difference. The same goes for a "ttl" beside the keys, which is a valid key.

import { OPEN_BRACE, SPACE } from '../../../../encoding/codec/json-scan.ts';
import { equalRanges } from '../../../../base/bytes.ts';
import type { BatchOperation } from '../../../../database/commands/command.ts';
import { JsonText } from '../../../../encoding/json/json-text.ts';
import { keyText } from './batch-body.ts';
import { clip } from './key.ts';
import { TTL_REMEDY } from './ttl.ts';

const VALUE = Buffer.from('"value"');
const TTL = Buffer.from('"ttl"');
const TTL_KEY = Buffer.from('ttl');

export function batchHint(operations: readonly BatchOperation[]): string | null {
  if (operations.some(putsTtlKey)) return `a batch stores "ttl" as an ordinary key, so no key expires; ${TTL_REMEDY}`;
  return envelopeHint(operations);
}

function putsTtlKey({ kind, key }: BatchOperation): boolean {
  return kind === 'put' && key.bytes.length === TTL_KEY.length && hasAt(key.bytes, 0, TTL_KEY);
}

/** Returns null unless a value looks like the body of a PUT. Batches are a hot path, so at most one value is parsed. */
function envelopeHint(operations: readonly BatchOperation[]): string | null {
  const suspect = operations.find((operation) => operation.kind === 'put' && beginsLikeEnvelope(operation.value));
  if (suspect?.kind !== 'put') return null;
  const text = new JsonText(suspect.value);
  const names = text.children(0);
  const isValue = (name: number): boolean => text.isAscii(name, 'value');
  if (!names.some(isValue) || !names.every((name) => isValue(name) || text.isAscii(name, 'ttl'))) return null;
  return (
    'a batch takes bare values, not {"value": ..., "ttl": ...}, ' +
    `so the whole object is the value of ${JSON.stringify(clip(keyText(suspect.key)))}, and it never expires; ` +
    `${TTL_REMEDY}`
  );
}

function beginsLikeEnvelope(json: Uint8Array): boolean {
  if (json[0] !== OPEN_BRACE) return false;
  let start = 1;
  while (json[start]! <= SPACE) start++;
  return hasAt(json, start, VALUE) || hasAt(json, start, TTL);
}

function hasAt(json: Uint8Array, start: number, name: Uint8Array): boolean {
  return start + name.length <= json.length && equalRanges(json, start, name, 0, name.length);
}
