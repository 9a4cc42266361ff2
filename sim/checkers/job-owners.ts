import { InvariantViolation } from './invariant-violation.ts';

/**
 * Rule one-owner-for-a-job. An ownership id is an epoch of the job's setting that names a node, or a term
 * of the meta group while the setting names none. Only one node ever runs the job under each id.
 */
export class JobOwners {
  readonly #nodeOfOwnership = new Map<string, string>();

  /** `assignment` is the current work of the node on the job. Throws an InvariantViolation. */
  see(nodeId: string, assignment: { readonly ownershipId: string } | null): void {
    if (assignment === null) return;
    const first = this.#nodeOfOwnership.get(assignment.ownershipId) ?? nodeId;
    this.#nodeOfOwnership.set(assignment.ownershipId, first);
    if (first === nodeId) return;
    throw new InvariantViolation(
      'one-owner-for-a-job',
      `${first} and ${nodeId} both ran it with ownership id ${assignment.ownershipId}`,
    );
  }
}
