import { copyBytes } from '../../base/bytes.js';
import { rolesField, userField } from '../../base/principal.js';
import { type RequestFields, type ResponseFields, wire } from '../../codec/client-protocol.js';
import type { StoredVersion } from '../../codec/versions.js';
import type { LocalService } from '../service.js';
import type { ReadOptions } from '../../reads/scan.js';
import type { Key } from '../../commands/key.js';
import { RoutedRead, type Settling } from './routed-read.js';

/**
 * How long the first replica has to answer a stale read. Each further one has twice the time.
 * Timeouts between nodes come up to 200 ms late.
 */
const FIRST_TIMEOUT_MS = 100;

/** A point read. */
export class RoutedGet extends RoutedRead<StoredVersion | null> {
  override readonly needsLeader: boolean;
  readonly #options: ReadOptions;

  constructor(key: Key, deadlineMs: number, options: ReadOptions, settling: Settling<StoredVersion | null>) {
    super(key, deadlineMs, options.caller, settling);
    this.#options = options;
    this.needsLeader = options.consistency !== 'stale';
  }

  override get patienceMs(): number {
    return this.needsLeader ? Infinity : FIRST_TIMEOUT_MS * 2 ** this.attempts;
  }

  protected request(): RequestFields {
    const { at, consistency: wanted, user } = this.#options;
    const consistency = wanted === 'stale' ? wire.Consistency.STALE : wire.Consistency.LINEARIZABLE;
    return { get: { key: this.key.bytes, at, consistency }, user: userField(user), roles: rolesField(user) };
  }

  protected read(local: LocalService): Promise<StoredVersion | null> {
    return local.get(this.key, this.#options);
  }

  protected resultOf({ get: answer }: ResponseFields, underWayMs: number): StoredVersion | null | undefined {
    if (!answer) return undefined;
    const { revision, value, expiresAtMs, contentType, stalenessMs } = answer;
    this.#options.onStaleness?.((stalenessMs ?? 0) + Math.ceil(underWayMs));
    if (!revision) return null;
    return {
      value: copyBytes(value ?? new Uint8Array(0)),
      revision,
      expiresAtMs: expiresAtMs ?? 0,
      contentType: contentType ?? '',
    };
  }
}
