/**
 * Why an attempt that arrives late cannot undo a later change (rule returned-call-changes-nothing).
 *
 * - `read`: the call changes no data and no setting of the cluster.
 * - `exactly once`: a node recognises the retry by its session slot, or the request is not sent again once it may have
 *   been executed.
 * - `fenced`: the request is sent again, and names the revision, epoch or term that it may change.
 */
export type Kind = 'read' | 'exactly once' | 'fenced';

/** A row that writes needs a trial, or must consist of rows that have trials. */
export interface Row<Trial = unknown> {
  readonly kind: Kind;
  readonly trial?: Trial;
  /** The names of the rows whose requests this call sends, or makes a node send. */
  readonly consistsOf?: readonly string[];
}

/** A name is the product's name of a call. A call with several rows adds a case in parentheses. */
export type Rows<Trial> = Readonly<Record<string, Row<Trial>>>;

export function reads(prefix: string, names: readonly string[]): Rows<never> {
  return Object.fromEntries(names.map((name) => [prefix + name, { kind: 'read' }]));
}

export function once<Trial>(trial: Trial, ...consistsOf: string[]): Row<Trial> {
  return { kind: 'exactly once', trial, consistsOf };
}

export function fenced<Trial>(trial: Trial, ...consistsOf: string[]): Row<Trial> {
  return { kind: 'fenced', trial, consistsOf };
}

/** A row without a trial of its own. */
export function consisting(kind: Kind, ...consistsOf: string[]): Row<never> {
  return { kind, consistsOf };
}

export function trialsOf<Trial>(rows: Rows<Trial>): { name: string; kind: Kind; trial: Trial }[] {
  return Object.entries(rows).flatMap(([name, { kind, trial }]) => (trial === undefined ? [] : { name, kind, trial }));
}
