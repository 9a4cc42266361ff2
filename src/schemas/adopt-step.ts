import type { Revision } from '../lsm/row-key.js';
import type { Outcome } from '../commands/command.js';
import type { State } from '../commands/state.js';
import type { Step } from '../writes/step.js';
import type { WriteLimits } from '../commands/write-limits.js';

/** Lets a partition check its writes with the newest schemas from here on. */
export class AdoptStep implements Step {
  readonly kind = 'step';
  readonly above = 0;
  readonly keys = [];
  readonly age = null;
  readonly patienceMs = 0;
  readonly adoptsSchemas = true;

  refusal(): null {
    return null;
  }

  /**
   * The writer adds the row. It does so also if an earlier entry has it: that one may not be committed,
   * and the answer must wait for that.
   */
  evaluate(_state: State, _limits: WriteLimits, revision: Revision): Outcome {
    return { revision };
  }

  appended(): void {
    // The writer notes it.
  }
}
