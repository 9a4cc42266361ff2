/** Encryption at rest on one node. Keys are named by their ids. */
export interface EncryptionStatus {
  /** The key of new files, or `plain`. */
  readonly key: string;
  /** The keys that a start needs. `plain` is never among them. */
  readonly neededKeys: readonly string[];
  /** The size of the files that still have to be rewritten with `key`. At 0, no crash can bring back an old file. */
  readonly bytesLeft: number;
  /** The node does not run the backup, because the backup is unencrypted although nobody has chosen `plain`. */
  readonly refusesBackup?: true;
}
