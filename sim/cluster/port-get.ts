import type { Key } from '../../src/database/commands/key.js';
import type { ReadOptions } from '../../src/database/reads/scan.js';
import type { Service } from '../../src/database/service/service.js';
import type { StoredVersion } from '../../src/encoding/codec/versions.js';
import { sleep } from '../../src/ports/backoff.js';
import type { Running } from './host.js';

/** These gets belong to a client that reads slowly, so their port tries them again long after the confirmation. */
const SLOW_SHARE = 0.05;
const MAX_SLOW_MS = 200;

/** Reads a key as the HTTP and binary ports do: with `tryGet`, again after a confirmation, and only then with `get`. */
export async function portGet(
  { machine }: Running,
  service: Service,
  key: Key,
  options: ReadOptions,
): Promise<StoredVersion | null> {
  if (options.at !== 0) return service.get(key, options);
  let tried = options;
  let outcome = service.tryGet(key.bytes, 0, key.bytes.length, tried);
  if (typeof outcome === 'object') {
    await outcome.ended();
    if (machine.prng.chance(SLOW_SHARE)) await sleep(machine.clock, machine.prng.between(1, MAX_SLOW_MS));
    tried = { ...options, confirmation: outcome };
    outcome = service.tryGet(key.bytes, 0, key.bytes.length, tried);
  }
  if (outcome !== 'found' && outcome !== 'absent') return service.get(key, tried);
  options.onStaleness?.(service.stalenessMs ?? 0);
  if (outcome === 'absent') return null;
  const { bytes, start, length, revision, expiresAtMs, contentType } = service.found;
  return { value: Uint8Array.from(bytes.subarray(start, start + length)), revision, expiresAtMs, contentType };
}
