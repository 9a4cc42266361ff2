import type { Outcome } from '../commands/command.ts';
import { Step, type Evaluation } from '../writes/step.ts';

/** Lets a partition check its writes with the newest schemas from here on. */
export class AdoptStep extends Step {
  override readonly adoptsSchemas = true;

  /**
   * The writer adds the adoption row, even if an earlier entry has it. That entry may be uncommitted, and
   * the response must wait for a commit.
   */
  evaluate({ revision }: Evaluation): Outcome {
    return { revision };
  }
}
