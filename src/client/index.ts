/**
 * The client of a Cairn cluster. Import it from `cairn-kv` or `cairn-kv/client`.
 *
 * @example
 * const cairn = new CairnClient({ endpoints: ['127.0.0.1:9090'] });
 * await cairn.put('user:1', { name: 'Ada' });
 * await cairn.close();
 */
import { firstRemote } from '../base/host-name.ts';
import { NodeClock } from '../platform/node-clock.ts';
import { NodeNetwork, type NodeNetworkOptions } from '../platform/network/node-network.ts';
import { NodeRandom } from '../platform/node-random.ts';
import { problemOfCredentials } from '../platform/network/secure-sockets.ts';
import { CALL_OPTIONS, checkMembers } from './check-options.ts';
import { shareAcrossCopies } from './class-identity.ts';
import { BinaryClient } from './client.ts';
import { cloneSafeRandom } from './clone-safe-random.ts';
import { invalid } from './errors.ts';
import type { ClientOptions, TlsFiles } from './options.ts';

export class CairnClient extends BinaryClient {
  /** Throws a TypeError or an InvalidRequestError if the options are invalid. */
  constructor(options: ClientOptions) {
    checkMembers(options, CALL_OPTIONS.client, 'options');
    refusePlainToken(options);
    // A client that waits before it connects again must keep the process alive.
    const clock = new NodeClock({ keepsAlive: true });
    super(options, {
      network: new NodeNetwork({
        connectTimeoutMs: options.connectTimeoutMs ?? 5000,
        connectsInBackground: true,
        batchesByTurn: true,
        ...tlsOf(options.tls),
      }),
      clock,
      random: cloneSafeRandom(new NodeRandom(), clock),
    });
  }
}

shareAcrossCopies({ CairnClient });

/** A program that forgets `tls` would send its token as plain text, before a node could object. */
function refusePlainToken({ endpoints, token, tls }: ClientOptions): void {
  const remote = token && tls === undefined ? firstRemote(endpoints) : undefined;
  if (remote === undefined) return;
  const remedy = 'set options.tls, or `tls: false` if the cluster has no TLS and you trust the network';
  throw invalid('invalid_request', `options.token would go to ${remote} as plain text; ${remedy}`);
}

function tlsOf(tls: ClientOptions['tls'] = false): Pick<NodeNetworkOptions, 'tls'> {
  if (tls === false) return {};
  const { serverName, reload, ...files }: TlsFiles = tls === true ? {} : tls;
  let credentials = textsOf(files);
  const problem = problemOfCredentials(credentials);
  if (problem !== null) {
    throw invalid(
      'invalid_request',
      `options.tls: expected certificates and the key of \`cert\` (PEM), found ${problem}`,
    );
  }
  const current = (): PemTexts => (reload ? (credentials = reloaded(credentials, reload)) : credentials);
  return { tls: { credentials: current, isMutual: false, ...(serverName !== undefined && { serverName }) } };
}

type PemTexts = Readonly<Record<string, string>>;

function textsOf({ ca, cert, key }: TlsFiles): PemTexts {
  const files = Object.entries({ ca, cert, key }).filter(([, text]) => text !== undefined);
  return Object.fromEntries(files.map(([name, text]) => [name, Buffer.from(text!).toString()]));
}

function reloaded(last: PemTexts, reload: () => TlsFiles): PemTexts {
  try {
    const next = { ...last, ...textsOf(reload()) };
    // Node.js ignores an empty `ca`, and would then trust the public authorities.
    const isComplete = Object.values(next).every((text) => text.includes('-----END '));
    return isComplete && problemOfCredentials(next) === null ? next : last;
  } catch {
    return last;
  }
}

export type {
  AcquiredLock,
  Appended,
  BatchResult,
  BatchSuccess,
  Entry,
  HeldLock,
  KeyVersion,
  Leader,
  ListEntry,
  Page,
  RangeItem,
  RawEntry,
  RawKeyVersion,
  RawRangeItem,
  RawTxnResult,
  RawWatchEvent,
  FilteredWatchEvent,
  RawFilteredWatchEvent,
  Rights,
  SchemaChange,
  SchemaEntry,
  TxnAnswer,
  TxnResult,
  WatchEvent,
  WithValue,
} from './results.ts';
export type {
  ComputeJson as Compute,
  ExplanationJson as Explanation,
  GroupByJson as GroupBy,
  IndexDefinitionJson as IndexDefinition,
  IndexJson as Index,
  PlanJson as Plan,
} from '../base/query-json.ts';
export type { FilteredWriteResult, KeyFailure } from '../base/filtered-write-json.ts';
export type {
  AggregateOptions,
  AggregateResult,
  DeleteManyOptions,
  Filter,
  FilteredCountOptions,
  FilteredWatchOptions,
  Group,
  KeyItem,
  PatchManyOptions,
  QueryOptions,
  QueryPageOptions,
} from './query-types.ts';
export type { FilterOf, PathOf, Projected, QueryOf, SortOf } from './typed-query.ts';
export type { UpdateManyOptions, UpdateOf, UpdateOneOptions } from './typed-update.ts';
export type { Patch, UpdateOperators } from './update-types.ts';
export type {
  Transaction,
  TransactionAppendOptions,
  TransactionIncrementOptions,
  TransactionPatchOptions,
  TransactionPutOptions,
  TransactionPutRawOptions,
  TransactionRangeOptions,
  TransactionUpdateOptions,
} from './transactions/transaction.ts';
export type {
  AppendOptions,
  BatchOperation,
  BatchOptions,
  CallOptions,
  ClientOptions,
  CompareOperator,
  CountOptions,
  DeleteRangeOptions,
  ElectionOptions,
  FieldsOptions,
  GetOptions,
  IncrementOptions,
  Key,
  KeyList,
  ListOptions,
  LockOptions,
  PatchOptions,
  PatchOrUpdate,
  PutOptions,
  PutOrDelete,
  PutRawOptions,
  RangeOptions,
  RangePageOptions,
  ReadOptions,
  SchemaOptions,
  TlsFiles,
  Token,
  TouchOptions,
  TransactionOptions,
  TxnCompare,
  TxnOperation,
  TxnRangeCompare,
  TxnRequest,
  UpdateOptions,
  VersionsOptions,
  WatchOptions,
  WriteOptions,
} from './options.ts';
export {
  AuthError,
  BatchError,
  ClientError,
  ConflictError,
  DeadlineError,
  FilteredWriteError,
  HistoryGoneError,
  InvalidRequestError,
  LockHeldError,
  LockLostError,
  MirrorError,
  PatchError,
  QueryError,
  SchemaError,
  UnavailableError,
  type Outcome,
} from './errors.ts';
