import type { Key } from '../../src/database/commands/key.ts';
import { DiskRead } from '../../src/database/reads/disk-read.ts';
import { ReadConfirmation } from '../../src/database/reads/read-confirmation.ts';
import type { ReadOptions, TriedGet } from '../../src/database/reads/scan.ts';
import type { Service } from '../../src/database/service/service.ts';
import type { StoredVersion } from '../../src/encoding/codec/versions.ts';
import { sleep } from '../../src/ports/backoff.ts';
import type { Running } from './host.ts';

/** These gets belong to a client that reads slowly, so their port tries them again long after the confirmation. */
const SLOW_SHARE = 0.05;
const MAX_SLOW_MS = 200;

/**
 * Reads a key as the HTTP and binary ports do: with `tryGet`, again after a confirmation and after a disk read, and only
 * then with `get`.
 */
export async function portGet(
  { machine }: Running,
  service: Service,
  key: Key,
  options: ReadOptions,
): Promise<StoredVersion | null> {
  if (options.at !== 0) return service.get(key, options);
  let tried = options;
  let outcome = service.tryGet(key.bytes, 0, key.bytes.length, tried);
  if (outcome instanceof ReadConfirmation) {
    await outcome.ended();
    if (machine.prng.chance(SLOW_SHARE)) await sleep(machine.clock, machine.prng.between(1, MAX_SLOW_MS));
    tried = { ...options, confirmation: outcome };
    outcome = service.tryGet(key.bytes, 0, key.bytes.length, tried);
  }
  return getAfter(outcome, service, key, tried);
}

/** Completes a get for which `tryGet` has just returned `outcome`. */
export function getAfter(
  outcome: TriedGet,
  service: Pick<Service, 'tryGet' | 'get' | 'found' | 'stalenessMs'>,
  key: Key,
  options: ReadOptions,
): Promise<StoredVersion | null> {
  if (outcome instanceof DiskRead) {
    const tried = { ...options, diskRead: outcome };
    return new Promise((resolve) => {
      outcome.begin(() =>
        resolve(getAfter(service.tryGet(key.bytes, 0, key.bytes.length, tried), service, key, tried)),
      );
    });
  }
  if (outcome !== 'found' && outcome !== 'absent') return service.get(key, options);
  options.onStaleness?.(service.stalenessMs ?? 0);
  if (outcome === 'absent') return Promise.resolve(null);
  const { bytes, start, length, revision, expiresAtMs, contentType } = service.found;
  const value = Uint8Array.from(bytes.subarray(start, start + length));
  return Promise.resolve({ value, revision, expiresAtMs, contentType });
}
