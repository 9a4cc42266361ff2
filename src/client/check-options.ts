import { isDate, isUint8Array } from 'node:util/types';
import { swappedBoundsHint } from '../base/key-ranges.ts';
import { MAX_PROGRESS_SECONDS, MAX_TTL_SECONDS, MIN_TTL_SECONDS } from '../base/times.ts';
import { invalid } from './errors.ts';
import { found, typeTagOf } from './found.ts';
import type {
  AppendOptions,
  BatchOptions,
  CallOptions,
  ClientOptions,
  CountOptions,
  DeleteRangeOptions,
  ElectionOptions,
  GetOptions,
  IncrementOptions,
  Instant,
  Key,
  ListOptions,
  LockOptions,
  PageOptions,
  PatchOptions,
  PutOptions,
  PutRawOptions,
  RangeOptions,
  RangePageOptions,
  ReadOptions,
  SchemaOptions,
  TlsFiles,
  TouchOptions,
  TransactionOptions,
  TxnRequest,
  UpdateOptions,
  VersionsOptions,
  WriteOptions,
} from './options.ts';
import type {
  AggregateOptions,
  DeleteManyOptions,
  FilteredWatchOptions,
  PatchManyOptions,
  QueryOptions,
  QueryPageOptions,
  SelectionOptions,
} from './query-types.ts';
import type {
  TransactionAppendOptions,
  TransactionIncrementOptions,
  TransactionPatchOptions,
  TransactionPutOptions,
  TransactionPutRawOptions,
  TransactionRangeOptions,
  TransactionUpdateOptions,
} from './transactions/transaction.ts';
import type { UpdateManyOptions, UpdateOneOptions } from './typed-update.ts';

/**
 * The values that an option accepts. A value of the wrong type is a TypeError. A value out of range, such as a ttl of
 * 0, is an InvalidRequestError.
 */
interface Rule {
  readonly expected: string;
  readonly isType: (value: unknown) => boolean;
  /** It is called only when the type is right. */
  readonly isUsable: (value: never) => boolean;
  /** `undefined` is refused and does not count as left out. */
  readonly isRefusedUndefined?: true;
}

export type RuleSet = Readonly<Record<string, Rule>>;
type Rules<T> = { readonly [Name in keyof Required<T>]: Rule };

const any = (): boolean => true;
const isNumber = (value: unknown): boolean => typeof value === 'number';
const isText = (value: unknown): boolean => typeof value === 'string';
const isListOfText = (value: unknown): boolean => Array.isArray(value) && value.every(isText);
const isObject = (value: unknown): boolean => typeof value === 'object' && value !== null && !Array.isArray(value);
const isFlag = (value: unknown): boolean => typeof value === 'boolean';

function numberRule(expected: string, isUsable: (value: number) => boolean): Rule {
  return { expected, isType: isNumber, isUsable };
}

function wholeNumber(from: number, to = Number.MAX_SAFE_INTEGER): Rule {
  const max = to === Number.MAX_SAFE_INTEGER && from >= 0 ? '' : ` to ${to}`;
  const expected = `a whole number from ${from}${max}`;
  return numberRule(expected, (value) => Number.isSafeInteger(value) && value >= from && value <= to);
}

function seconds(from: number, to: number): Rule {
  return numberRule(`seconds from ${from} to ${to}`, (value) => value >= from && value <= to);
}

const FLAG: Rule = { expected: 'true or false', isType: isFlag, isUsable: any };
const TEXT: Rule = { expected: 'a string', isType: isText, isUsable: any };
/** The protocol would replace half of a surrogate pair, so that the path names another member. */
const PATH: Rule = {
  expected: 'a path in well-formed Unicode',
  isType: isText,
  isUsable: (path: string) => path.isWellFormed(),
};
/** The limit of timers in Node.js, 24 days. */
export const MAX_DELAY_MS = 2 ** 31 - 1;
const MILLISECONDS: Rule = numberRule(
  `milliseconds above 0, at most ${MAX_DELAY_MS}`,
  (value) => value > 0 && value <= MAX_DELAY_MS,
);
const FUNCTION: Rule = { expected: 'a function', isType: (value) => typeof value === 'function', isUsable: any };
const KEY: Rule = {
  expected: 'a string or a Uint8Array',
  isType: (value) => typeof value === 'string' || isUint8Array(value),
  isUsable: any,
};

const KEY_OR_LIST: Rule = {
  expected: 'a string, a Uint8Array or an array of them',
  isType: (value) => KEY.isType(value) || (Array.isArray(value) && value.every(KEY.isType)),
  isUsable: any,
};

const CALL: Rules<CallOptions> = {
  deadlineMs: MILLISECONDS,
  signal: { expected: 'an AbortSignal', isType: (value) => value instanceof AbortSignal, isUsable: any },
};
const READ: Rules<ReadOptions> = {
  ...CALL,
  at: wholeNumber(0),
  consistency: {
    expected: '"linearizable" or "stale"',
    isType: isText,
    isUsable: (value: string) => value === 'linearizable' || value === 'stale',
  },
  minRevision: wholeNumber(0),
};
/**
 * For an absent key `ifRevision: entry?.revision` is undefined. That must not become a write
 * without a condition.
 */
const IF_REVISION: Rule = {
  ...wholeNumber(0),
  expected: 'the revision that was read, or 0 when there was no such key',
  isRefusedUndefined: true,
};
const WRITE: Rules<WriteOptions> = {
  ...CALL,
  ifRevision: IF_REVISION,
  ifExists: FLAG,
  ifAbsent: FLAG,
  ifUnchangedSince: { ...wholeNumber(1), isRefusedUndefined: true },
};
const EXPIRY: Rules<Pick<PutOptions, 'ttlSeconds' | 'expiresAt'>> = {
  ttlSeconds: numberRule(
    'a number from 0.001 to 1000000000 (leave it out for a key that never expires)',
    (value) => value >= MIN_TTL_SECONDS && value <= MAX_TTL_SECONDS,
  ),
  expiresAt: {
    expected: 'a valid Date or a Temporal.Instant',
    isType: (value) =>
      isDate(value) || value instanceof Date || (isObject(value) && typeTagOf(value as object) === 'Temporal.Instant'),
    isUsable: (value: Date | Instant) => 'epochMilliseconds' in value || !Number.isNaN(value.getTime()),
  },
};
const CONTENT_TYPE: Rule = {
  expected: 'a media type such as "image/png"',
  isType: isText,
  isUsable: (value: string) => value !== '',
};

const PATCH_TTL: Rule = numberRule(
  '0 for never, or a number from 0.001 to 1000000000',
  (value) => value === 0 || EXPIRY.ttlSeconds.isUsable(value as never),
);
const INCREMENT: Rules<TransactionIncrementOptions> = {
  path: PATH,
  by: wholeNumber(-Number.MAX_SAFE_INTEGER),
  ttlSeconds: EXPIRY.ttlSeconds,
};
const PATCH: Rules<TransactionPatchOptions> = { ttlSeconds: PATCH_TTL };
const ARRAY_FILTERS: Rule = { expected: 'an array of filters', isType: Array.isArray, isUsable: any };
const UPDATE: Rules<TransactionUpdateOptions> = { ...PATCH, upsert: FLAG, arrayFilters: ARRAY_FILTERS };
const KEYS = { prefix: KEY, startKey: KEY, endKey: KEY };
const RANGE: Rules<TransactionRangeOptions> = {
  ...KEYS,
  reverse: FLAG,
  limit: wholeNumber(0),
  pageItems: wholeNumber(1, 0xffff_ffff),
};
const ATTEMPTS: Rule = numberRule(
  'a whole number from 1, or Infinity',
  (value) => value === Infinity || (Number.isSafeInteger(value) && value >= 1),
);
/** With a shorter ttl a pause of a program, or a new leader, would lose the lock. */
const LOCK_TTL: Rule = seconds(1, 86_400);
const WAIT: Rule = seconds(0, 2_000_000);
const ELECTION: Rules<ElectionOptions> = { ttlSeconds: LOCK_TTL, signal: CALL.signal, holder: TEXT };
const LIST: Rule = { expected: 'an array', isType: Array.isArray, isUsable: any };

const FILTER: Rule = { expected: 'an object, or its JSON text in a Uint8Array', isType: isObject, isUsable: any };
const SELECTION: Rules<SelectionOptions> = {
  ...READ,
  prefix: TEXT,
  filter: FILTER,
  index: { expected: 'a name, true or false', isType: (value) => isText(value) || isFlag(value), isUsable: any },
  timeout: numberRule('seconds above 0', (value) => value > 0 && value < Infinity),
  onWarning: FUNCTION,
};
/** The protocol cannot tell an empty list from none, so the client has to refuse it. */
const FIELDS: Rule = {
  expected: 'an array of at least one path, such as ["name", "address.city"]',
  isType: isListOfText,
  isUsable: (value: readonly string[]) => value.length > 0,
};
const QUERY: Rules<Omit<QueryOptions, 'limit' | 'pageItems'>> = {
  ...SELECTION,
  sort: { expected: 'an array of paths, such as ["-createdAt"]', isType: isListOfText, isUsable: any },
  keysOnly: FLAG,
  fields: { expected: 'an array of paths, such as ["name", "address.city"]', isType: isListOfText, isUsable: any },
};
const PAGE: Rules<PageOptions> = {
  limit: wholeNumber(1, 10_000),
  after: {
    expected: 'the cursor of a page, or null',
    isType: (value) => value === null || isText(value),
    isUsable: any,
  },
};
const DELETE_MANY: Rules<DeleteManyOptions> = {
  ...CALL,
  prefix: TEXT,
  filter: FILTER,
  index: SELECTION.index,
  timeout: SELECTION.timeout,
  dryRun: FLAG,
  ifUnchangedSince: WRITE.ifUnchangedSince,
  onProgress: FUNCTION,
};

const isPem = (value: unknown): boolean => value === undefined || isText(value) || isUint8Array(value);

/** The options of each kind of call. */
export const CALL_OPTIONS = {
  call: CALL,
  read: { ...READ, onStaleness: FUNCTION, fields: FIELDS } satisfies Rules<GetOptions>,
  write: WRITE,
  put: { ...WRITE, ...EXPIRY } satisfies Rules<PutOptions>,
  patch: { ...WRITE, ...PATCH, returnValue: FLAG } satisfies Rules<PatchOptions>,
  update: { ...WRITE, ...UPDATE, returnValue: FLAG } satisfies Rules<UpdateOptions>,
  append: { ...CALL, ...EXPIRY, counter: KEY } satisfies Rules<AppendOptions>,
  touch: { ...WRITE, ttlSeconds: PATCH_TTL } satisfies Rules<TouchOptions>,
  increment: { ...CALL, ...INCREMENT } satisfies Rules<IncrementOptions>,
  putRaw: { ...WRITE, ...EXPIRY, contentType: CONTENT_TYPE } satisfies Rules<PutRawOptions>,
  range: { ...READ, ...RANGE, fields: FIELDS } satisfies Rules<RangeOptions>,
  list: {
    ...READ,
    prefix: KEY,
    delimiter: { ...KEY, expected: 'text or bytes that are not empty', isUsable: (value: Key) => value.length > 0 },
    reverse: FLAG,
    limit: wholeNumber(1),
  } satisfies Rules<ListOptions>,
  deleteRange: { ...CALL, ...KEYS, revision: wholeNumber(1), onProgress: FUNCTION } satisfies Rules<DeleteRangeOptions>,
  count: { ...READ, ...KEYS, filter: FILTER } satisfies Rules<CountOptions & { filter: unknown }>,
  filteredCount: SELECTION,
  query: { ...QUERY, limit: wholeNumber(0), pageItems: wholeNumber(1, 10_000) } satisfies Rules<QueryOptions>,
  rangePage: { ...READ, ...KEYS, reverse: FLAG, ...PAGE, fields: FIELDS } satisfies Rules<RangePageOptions>,
  queryPage: { ...QUERY, ...PAGE } satisfies Rules<QueryPageOptions>,
  aggregate: {
    ...SELECTION,
    groupBy: LIST,
    compute: { expected: 'an object, such as { revenue: { $sum: "total" } }', isType: isObject, isUsable: any },
    sort: { expected: 'an array of names, such as ["-count"]', isType: isListOfText, isUsable: any },
    limit: wholeNumber(1, 10_000),
  } satisfies Rules<AggregateOptions>,
  deleteMany: DELETE_MANY,
  patchMany: {
    ...DELETE_MANY,
    patch: { expected: 'an object or an array', isType: (value) => typeof value === 'object', isUsable: any },
    ttlSeconds: PATCH_TTL,
    runId: TEXT,
  } satisfies Rules<PatchManyOptions>,
  updateMany: {
    ...DELETE_MANY,
    update: FILTER,
    arrayFilters: ARRAY_FILTERS,
    ttlSeconds: PATCH_TTL,
    runId: TEXT,
  } satisfies Rules<UpdateManyOptions>,
  updateOne: {
    ...CALL,
    prefix: TEXT,
    filter: FILTER,
    sort: QUERY.sort,
    update: FILTER,
    arrayFilters: ARRAY_FILTERS,
    ttlSeconds: PATCH_TTL,
  } satisfies Rules<UpdateOneOptions>,
  schema: {
    ...CALL,
    mode: {
      expected: '"enforce" or "warn"',
      isType: isText,
      isUsable: (value: string) => value === 'enforce' || value === 'warn',
    },
    schemaVersion: wholeNumber(1),
  } satisfies Rules<SchemaOptions>,
  versions: { ...CALL, limit: wholeNumber(1) } satisfies Rules<VersionsOptions>,
  watch: {
    ...CALL,
    key: KEY,
    prefix: KEY_OR_LIST,
    startKey: KEY,
    endKey: KEY,
    since: wholeNumber(0),
    initial: FLAG,
    previous: FLAG,
    keysOnly: FLAG,
    progress: FLAG,
    progressSeconds: wholeNumber(1, MAX_PROGRESS_SECONDS),
    onOutage: FUNCTION,
    fields: FIELDS,
    filter: FILTER,
  } satisfies Rules<FilteredWatchOptions>,
  batch: { ...CALL, atomic: FLAG } satisfies Rules<BatchOptions>,
  txnRequest: { compare: LIST, success: LIST, failure: LIST } satisfies Rules<TxnRequest>,
  transaction: { ...CALL, maxAttempts: ATTEMPTS } satisfies Rules<TransactionOptions>,
  election: ELECTION,
  lock: {
    ...ELECTION,
    waitSeconds: WAIT,
    onWait: FUNCTION,
  } satisfies Rules<LockOptions>,
  transactionPut: EXPIRY satisfies Rules<TransactionPutOptions>,
  transactionPutRaw: { ...EXPIRY, contentType: CONTENT_TYPE } satisfies Rules<TransactionPutRawOptions>,
  transactionPatch: PATCH,
  transactionUpdate: UPDATE,
  transactionIncrement: INCREMENT,
  transactionAppend: { ...EXPIRY, counter: KEY } satisfies Rules<TransactionAppendOptions>,
  transactionRange: RANGE,
  client: {
    endpoints: { expected: 'an array of "host:port"', isType: isListOfText, isUsable: any },
    token: {
      expected: 'a string or a function that returns one',
      isType: (value) => isText(value) || typeof value === 'function',
      isUsable: any,
    },
    tls: {
      expected: 'true, false or an object with `ca` and `serverName`, and with `cert` and `key` or neither (PEM)',
      isType: (value) =>
        isFlag(value) || (typeof value === 'object' && value !== null && Object.entries(value).every(isTlsMember)),
      isUsable: (value: boolean | TlsFiles) =>
        typeof value === 'boolean' ||
        (Object.keys(value).every((name) => ['ca', 'cert', 'key', 'serverName', 'reload'].includes(name)) &&
          (value.serverName === undefined || (isText(value.serverName) && value.serverName !== '')) &&
          (value.cert === undefined) === (value.key === undefined)),
    },
    clientName: TEXT,
    deadlineMs: MILLISECONDS,
    connectTimeoutMs: MILLISECONDS,
    silenceMs: MILLISECONDS,
    maxAttempts: ATTEMPTS,
    backoffMs: MILLISECONDS,
    maxBackoffMs: MILLISECONDS,
    routing: FLAG,
    strict: {
      expected: 'true, or no such option, because every call checks its arguments',
      isType: isFlag,
      isUsable: (value: boolean) => value,
    },
    sameCluster: FLAG,
    consistency: READ.consistency,
  } satisfies Rules<ClientOptions>,
} as const;

/**
 * The members of each kind of operation, in a batch or a transaction. Keys and values are checked
 * where they are encoded.
 */
const GIVEN: Rule = { expected: 'anything', isType: any, isUsable: any };
export const OPERATIONS = {
  delete: { delete: GIVEN },
  put: { put: GIVEN, value: GIVEN, ...EXPIRY },
  putBytes: { put: GIVEN, bytes: GIVEN, contentType: CONTENT_TYPE, ...EXPIRY },
  condition: { ifRevision: IF_REVISION },
  get: { get: GIVEN },
  patch: { patch: GIVEN, changes: GIVEN, ...PATCH },
  update: { update: GIVEN, changes: GIVEN, ...UPDATE },
  append: { append: TEXT, counter: GIVEN, value: GIVEN, ...EXPIRY },
  appendBytes: { append: TEXT, counter: GIVEN, bytes: GIVEN, contentType: CONTENT_TYPE, ...EXPIRY },
  touch: { touch: GIVEN, ttlSeconds: { ...PATCH_TTL, isRefusedUndefined: true } },
  increment: { increment: GIVEN, ...INCREMENT, createParents: FLAG },
} as const;

const OPERATOR: Rule = {
  expected: '=, !=, <, <=, > or >=',
  isType: isText,
  isUsable: (value: string) => ['=', '!=', '<', '<=', '>', '>='].includes(value),
};
/** The members of each kind of comparison. */
export const COMPARES = {
  revision: { key: GIVEN, revision: IF_REVISION, op: OPERATOR },
  exists: { key: GIVEN, exists: { ...FLAG, isRefusedUndefined: true } },
  filter: { key: GIVEN, filter: { ...FILTER, isRefusedUndefined: true } },
  value: { key: GIVEN, value: GIVEN, path: PATH, op: OPERATOR },
  range: {
    ...KEYS,
    unchangedSince: {
      ...wholeNumber(1),
      expected: 'the revision at which the range was read',
      isRefusedUndefined: true,
    },
  },
} as const;

/**
 * Throws a TypeError or an InvalidRequestError. Members that are undefined count as left out,
 * except `ifRevision`.
 */
export function checkMembers(given: object, rules: RuleSet, where: string): void {
  if (typeof given !== 'object' || given === null || typeTagOf(given) !== 'Object') {
    throw new TypeError(`${where}: expected an object, found ${found(given)}`);
  }
  for (const name in given) {
    if (!Object.hasOwn(rules, name)) throw unknownMember(name, rules, where);
    const value = (given as Readonly<Record<string, unknown>>)[name];
    if (!fits(value, rules[name]!)) throw wrongMember(name, value, rules[name]!, where);
  }
  const { ttlSeconds, expiresAt, startKey = '', endKey } = given as PutOptions & CountOptions;
  if (endKey !== undefined) checkBounds(startKey, endKey, where);
  if (ttlSeconds !== undefined && expiresAt !== undefined) {
    throw new TypeError(`${where}: ttlSeconds and expiresAt cannot be combined; pass only one of them`);
  }
}

/** Such bounds select nothing, whatever is stored. Some other stores read an empty end key as "no upper bound". */
function checkBounds(startKey: Key, endKey: Key, where: string): void {
  const problem =
    endKey.length === 0
      ? 'the end key is empty, and no key is below it. For a range without an upper bound, leave the end key out'
      : swappedBoundsHint(Buffer.from(startKey), Buffer.from(endKey));
  if (problem !== null) throw invalid('invalid_request', `${where}: ${problem}`);
}

/** Works like `checkMembers`, and returns the result of `copyOptions`. */
export function checkedCopy<T extends object>(given: T, rules: RuleSet): T {
  checkMembers(given, rules, 'options');
  return copyOptions(given, rules);
}

/**
 * A copy for a call that reads its options after it has waited, when the caller may have changed them. Unlike a spread,
 * the copy includes the getters and methods of a class. Filters and other objects are not copied: encode them at once.
 */
export function copyOptions<T extends object>(given: T, rules: RuleSet): T {
  const copy: Record<string, unknown> = {};
  for (const name in rules) {
    const value = (given as Readonly<Record<string, unknown>>)[name];
    if (typeof value === 'function') copy[name] = value.bind(given);
    else if (rules[name] === KEY && isUint8Array(value)) copy[name] = Buffer.from(value);
    else if (value !== undefined) copy[name] = value;
  }
  return copy as T;
}

function fits(value: unknown, rule: Rule): boolean {
  return (value === undefined && !rule.isRefusedUndefined) || (rule.isType(value) && rule.isUsable(value as never));
}

function unknownMember(name: string, rules: RuleSet, where: string): TypeError {
  const problem = `${where}: expected one of ${Object.keys(rules).join(', ')}, found ${found(name)}`;
  const advice = adviceOn(name, rules);
  return new TypeError(advice === null ? problem : `${problem}; ${advice}`);
}

/** Names the call that has the option. */
function adviceOn(name: string, rules: RuleSet): string | null {
  if (name === 'upsert') return 'only update has this option, and a merge patch creates a missing key without it';
  if (name === 'update' && 'patch' in rules) return 'for operators, use update or updateMany';
  if (name === 'filter' && 'consistency' in rules) return 'to select by a filter, call query';
  if (name === 'filter' && rules === CALL_OPTIONS.deleteRange) return 'to delete by a filter, call deleteMany';
  if (name === 'filter') return 'to write a key only if it matches, call txn with { key, filter } in `compare`';
  const needsTxn = /^if[A-Z]/.test(name) && ('put' in rules || 'delete' in rules);
  return needsTxn ? 'call txn with the condition in its `compare`, or batch with ifRevision' : null;
}

function wrongMember(name: string, value: unknown, rule: Rule, where: string): Error {
  const problem = `${where}.${name}: expected ${rule.expected}, found ${found(value)}`;
  return rule.isType(value) ? invalid('invalid_request', problem) : new TypeError(problem);
}

function isTlsMember([name, value]: [string, unknown]): boolean {
  return name === 'reload' ? value === undefined || typeof value === 'function' : isPem(value);
}
