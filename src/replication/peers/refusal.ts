import { CairnError } from '../../base/errors.ts';

/**
 * Why a node refuses a connection. The codes are on the wire, and a later version may send others.
 */
export type RefusalCode =
  /** Not the peer protocol. */
  | 'magic'
  | 'version'
  | 'cluster'
  /** The connection leads back to this node, or to one that has its id. */
  | 'self'
  /** Another node answers at this address. */
  | 'wrong_node'
  /** The certificate of the connection is that of another node. */
  | 'certificate'
  /** The node is not a member of this cluster. */
  | 'not_admitted'
  /** This data directory was removed from the cluster, for good. */
  | 'removed'
  /** Another data directory is connected under this node id. */
  | 'incarnation'
  /** The peer's data directory is a copy of a member's directory. */
  | 'copy'
  /** The refusing node has finished a split that the other node has not. */
  | 'split'
  /** The refusing node has not finished a split that the other node has. */
  | 'before_split'
  | 'purpose'
  | 'corruption'
  | 'too_large'
  | 'protocol'
  /** The peer took too long. */
  | 'late'
  | 'busy'
  /**
   * The node shuts down. It has responded to every request that it took, so requests without a
   * response were not executed.
   */
  | 'drained'
  | 'aborted';

export interface Refusal {
  readonly code: RefusalCode;
  readonly text: string;
}

/** The other end has ended a bulk stream on purpose. Any other failure of a stream may be temporary. */
export class BulkAborted extends CairnError {
  constructor(message: string) {
    super('unavailable', message);
  }
}

/** The refusal for a fault in received bytes. Rethrows an error that is no CairnError. */
export function refusalOf(error: unknown): Refusal {
  if (!(error instanceof CairnError)) throw error;
  const { code, message } = error;
  return { code: code === 'corruption' || code === 'too_large' ? code : 'protocol', text: message };
}
