import type { Outcome } from '../commands/command.js';
import { Step, type Evaluation } from '../writes/step.js';

/** Lets a partition check its writes with the newest schemas from here on. */
export class AdoptStep extends Step {
  override readonly adoptsSchemas = true;

  /**
   * The writer adds the row. It does so also if an earlier entry has it: that one may not be committed,
   * and the answer must wait for that.
   */
  evaluate({ revision }: Evaluation): Outcome {
    return { revision };
  }
}
