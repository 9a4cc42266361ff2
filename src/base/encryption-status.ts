/** Encryption at rest on one node. Keys are named by their ids. */
export interface EncryptionStatus {
  /** The key of new files, or `plain`. */
  readonly key: string;
  /** The keys that a start needs. `plain` is never among them. */
  readonly neededKeys: readonly string[];
  /** The size of the files that are not under `key` yet. At 0 no crash can bring one back. */
  readonly bytesLeft: number;
}
