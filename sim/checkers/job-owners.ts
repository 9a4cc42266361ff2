import { InvariantViolation } from './invariant-violation.js';

/**
 * Rule one-owner-for-a-job. A tenure is an epoch of the job's setting that names a node, or a term
 * of the meta group while the setting names none. Only one node ever works in each.
 */
export class JobOwners {
  readonly #nodeOfTenure = new Map<string, string>();

  /** `duty` is what the node has of the job now. Throws an InvariantViolation. */
  see(nodeId: string, duty: { readonly tenure: string } | null): void {
    if (duty === null) return;
    const first = this.#nodeOfTenure.get(duty.tenure) ?? nodeId;
    this.#nodeOfTenure.set(duty.tenure, first);
    if (first === nodeId) return;
    throw new InvariantViolation('one-owner-for-a-job', `${first} and ${nodeId} both ran it in tenure ${duty.tenure}`);
  }
}
