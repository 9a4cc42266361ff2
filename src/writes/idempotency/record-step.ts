import { RETRIES } from '../../lsm/row-key.js';
import type { Outcome } from '../../commands/command.js';
import type { Key } from '../../commands/key.js';
import { NOT_HERE, type NeedsFetch, type State } from '../../commands/state.js';
import type { Step } from '../step.js';
import { hasFingerprint, keyReused } from './idempotency-keys.js';

/** Looks for the record of a request, and writes nothing. Fails with `idempotency_key_reused` without one. */
export class RecordStep implements Step {
  readonly kind = 'step';
  readonly above = 0;
  readonly keys = [];
  readonly age = null;
  readonly patienceMs = 0;
  readonly #rowKey: Key;
  readonly #fingerprint: Uint8Array;

  constructor(rowKey: Key, fingerprint: Uint8Array) {
    this.#rowKey = rowKey;
    this.#fingerprint = fingerprint;
  }

  refusal(): null {
    return null;
  }

  evaluate(state: State): Outcome | NeedsFetch {
    const version = state.read(this.#rowKey, RETRIES);
    if (version === NOT_HERE) return 'needs-fetch';
    return version !== null && hasFingerprint(version, this.#fingerprint) ? { revision: state.revision } : keyReused();
  }

  appended(): void {}
}
