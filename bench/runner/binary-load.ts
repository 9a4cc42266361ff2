import { compiled } from './c-program.ts';
import { runTool } from './child.ts';
import { partitionOfTag, partitionTags } from './partition-tags.ts';

/**
 * Load on the binary protocol. The generator is in C, because one in Node.js is slower than a node.
 */
export interface BinaryLoad {
  /** `range`: the first 100 items of 1,000 with a common prefix. */
  readonly op: 'get' | 'put' | 'range' | 'txn';
  /** For `txn`. */
  readonly txn?: TxnLoad;
  /** Several: connections are spread over them. */
  readonly port: number | readonly number[];
  readonly connections: number;
  /** Requests under way on each connection. */
  readonly pipeline: number;
  readonly seconds?: number;
  /**
   * Open loop: sends this many requests a second, and latency counts from when a request was due.
   */
  readonly ratePerSecond?: number;
  readonly requests?: number;
  readonly keys: number;
  /** Keys 0, 1, 2 ... instead of random ones. */
  readonly sequential?: boolean;
  /** Default: 100. */
  readonly valueBytes?: number;
  /** Values that can't be compressed, instead of one that compresses to almost nothing. */
  readonly randomValues?: boolean;
  /** For a server that does not answer a hello. */
  readonly noHello?: boolean;
}

/** Transactions that put random keys. */
export interface TxnLoad {
  /** Each key is in another partition. */
  readonly puts: number;
  /** Whether they first compare the revision of each key. That succeeds. */
  readonly compares: boolean;
  /** All transactions put the same key first, or last. */
  readonly hot?: 'first' | 'last';
  /** By partition: the place in `port` of its leader. Then transactions go to the leader of their first key. */
  readonly leaders?: readonly number[];
}

export interface BinaryLoadResult {
  /** Those that were answered. */
  readonly requests: number;
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly maxMs: number;
  /** Transactions that found a key locked for too long. They are not in `perSecond`. */
  readonly refused: number;
}

interface Printed extends BinaryLoadResult {
  readonly errors: number;
  readonly firstError: string;
  readonly absent: number;
}

/** Lets a row find out that there is no C compiler before it starts its servers. */
export function buildBinaryLoad(): void {
  compiled('cairn-load');
}

export async function binaryLoad(load: BinaryLoad): Promise<BinaryLoadResult> {
  const args = [
    ...['--port', String(load.port), '--op', load.op, '--keys', String(load.keys)],
    ...['--connections', String(load.connections), '--pipeline', String(load.pipeline)],
    ...['--requests', String(load.requests ?? 1_000_000_000)],
    ...(load.ratePerSecond === undefined ? [] : ['--rate', String(load.ratePerSecond)]),
    ...(load.seconds === undefined ? [] : ['--seconds', String(load.seconds)]),
    ...(load.sequential === true ? ['--sequential'] : []),
    ...(load.valueBytes === undefined ? [] : ['--value-bytes', String(load.valueBytes)]),
    ...(load.randomValues === true ? ['--random-values'] : []),
    ...(load.noHello === true ? ['--no-hello'] : []),
    ...(load.txn === undefined ? [] : txnArgs(load.txn)),
  ];
  const result = JSON.parse(await runTool(compiled('cairn-load'), args)) as Printed;
  if (result.errors > 0 || result.absent > 0) {
    throw new Error(
      `${load.op}: expected every answer to succeed, found ${result.errors} errors (${result.firstError}) and ${result.absent} absent`,
    );
  }
  return result;
}

function txnArgs({ puts, compares, hot, leaders }: TxnLoad): string[] {
  return [
    ...['--tags', partitionTags().join(','), '--puts', String(puts)],
    ...(compares ? ['--compare'] : []),
    ...(hot === undefined ? [] : ['--hot', hot]),
    ...(leaders === undefined
      ? []
      : [
          '--leaders',
          partitionTags()
            .map((tag) => leaders[partitionOfTag(tag, leaders.length)])
            .join(','),
        ]),
  ];
}
