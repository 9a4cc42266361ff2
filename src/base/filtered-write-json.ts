// The responses to patches and deletes by a filter. The node, the client and the console share these types.

export interface KeyFailure {
  /** Bytes that are not UTF-8 appear as U+FFFD. */
  readonly key: string;
  /** An error code, such as `schema_violation`. */
  readonly code: string;
  readonly message: string;
}

export interface FilteredWriteResult {
  /** The keys that the filter selected. Except in a dry run, each of them is also changed, skipped or failed. */
  readonly matched: number;
  /** The keys that were patched or deleted. */
  readonly changed: number;
  /** The keys that no longer matched when their turn came, or were written after `ifUnchangedSince`. */
  readonly skipped: number;
  /** The keys whose write was rejected. They keep their values. A dry run checks neither schemas nor sizes. */
  readonly failed: number;
  /** Up to 10 of the failed keys. */
  readonly failures: readonly KeyFailure[];
  /** The revision at which the run began. All writes of the run have higher revisions. */
  readonly revision: number;
  /** Present if the response to a write or to a step was lost. `matched` and `changed` may then be too low. */
  readonly mayHaveChangedMore?: true;
  /** Only a dry run of an update or a JSON patch returns it. The runs that pass this id together patch a key at most once. */
  readonly runId?: string;
}

/** The counts cover one step of a run. */
export interface FilteredWriteStepJson extends FilteredWriteResult {
  /** A read at this revision includes all writes of the step. */
  readonly lastRevision: number;
  /** Absent after the last step. */
  readonly cursor?: string;
}
