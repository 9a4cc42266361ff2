import { RETRIES } from '../../../storage/lsm/row-key.js';
import type { Outcome } from '../../commands/command.js';
import type { Key } from '../../commands/key.js';
import { NOT_HERE, type NeedsFetch } from '../../commands/state.js';
import { Step, type Evaluation } from '../step.js';
import { hasFingerprint, keyReused } from './idempotency-keys.js';

/**
 * Looks for the record of a request, and writes nothing. Fails with `idempotency_key_reused`
 * without one.
 */
export class RecordStep extends Step {
  readonly #rowKey: Key;
  readonly #fingerprint: Uint8Array;

  constructor(rowKey: Key, fingerprint: Uint8Array) {
    super();
    this.#rowKey = rowKey;
    this.#fingerprint = fingerprint;
  }

  evaluate({ state }: Evaluation): Outcome | NeedsFetch {
    const version = state.read(this.#rowKey, RETRIES);
    if (version === NOT_HERE) return 'needs-fetch';
    return version !== null && hasFingerprint(version, this.#fingerprint) ? { revision: state.revision } : keyReused();
  }
}
