import { compareBytes } from './bytes.ts';
import { invalidRequest } from './errors.ts';

/** `read` includes watching. */
export const KEY_RIGHTS = ['read', 'write'] as const;
export type KeyRight = (typeof KEY_RIGHTS)[number];

/** `admin` includes the others. */
export const CLUSTER_RIGHTS = ['admin', 'backup', 'feeds', 'metrics', 'mirror', 'standby'] as const;
export type ClusterRight = (typeof CLUSTER_RIGHTS)[number];

/** The keys from `start` up to, but not including, `end`. In both bounds, `%` and two hexadecimal digits are a byte. */
export interface RangeRule {
  readonly start: string;
  readonly end: string;
  readonly rights: readonly KeyRight[];
}

export type KeyRule =
  | { readonly prefix: string; readonly rights: readonly KeyRight[] }
  | { readonly key: string; readonly rights: readonly KeyRight[] }
  | RangeRule;

/** A permission of a role. There are no deny rules. */
export type Rule = KeyRule | { readonly cluster: readonly ClusterRight[] };

export interface Role {
  readonly name: string;
  readonly allow: readonly Rule[];
  /** Overrides the --rate-limit of the nodes, for example `5000/s`. */
  readonly rateLimit?: string;
}

/** What the first administrator gets. */
export const ADMIN_ROLE: Role = {
  name: 'admin',
  allow: [{ prefix: '', rights: ['read', 'write'] }, { cluster: ['admin'] }],
};

const MAX_RULES = 100;
const EXAMPLE =
  '{"prefix":"orders/","rights":["read","write"]}, {"key":"config","rights":["read"]} or {"cluster":["metrics"]}';

/** Checks the `allow` of a role that a user has written. Throws `invalid_request`. */
export function rulesOf(allow: unknown): readonly Rule[] {
  if (!Array.isArray(allow) || allow.length > MAX_RULES) {
    throw invalidRequest(`allow: expected a list of at most ${MAX_RULES} rules, found ${describe(allow)}`);
  }
  return allow.map((rule: unknown, i) => ruleOf(rule, `allow[${i}]`));
}

function ruleOf(rule: unknown, where: string): Rule {
  const members = typeof rule === 'object' && rule !== null ? (rule as Readonly<Record<string, unknown>>) : {};
  const { length } = Object.keys(members);
  const { cluster, prefix, key, start, end, rights } = members;
  if (length === 1 && 'cluster' in members) return { cluster: namesOf(cluster, CLUSTER_RIGHTS, `${where}.cluster`) };
  if (length === 2 && typeof prefix === 'string' && 'rights' in members) {
    return { prefix, rights: namesOf(rights, KEY_RIGHTS, `${where}.rights`) };
  }
  if (length === 2 && typeof key === 'string' && key !== '' && 'rights' in members) {
    return { key, rights: namesOf(rights, KEY_RIGHTS, `${where}.rights`) };
  }
  if (length === 3 && 'start' in members && 'end' in members) {
    const bounds = { start: boundOf(start, `${where}.start`), end: boundOf(end, `${where}.end`) };
    if (compareBytes(decodeBound(bounds.start), decodeBound(bounds.end)) >= 0) {
      throw invalidRequest(`${where}.end: expected a key that sorts after ${describe(start)}, found ${describe(end)}`);
    }
    return { ...bounds, rights: namesOf(rights, KEY_RIGHTS, `${where}.rights`) };
  }
  throw invalidRequest(`${where}: expected ${EXAMPLE}, found ${describe(rule)}`);
}

function boundOf(value: unknown, where: string): string {
  if (typeof value === 'string' && !/%(?![\da-f]{2})/i.test(value)) return value;
  throw invalidRequest(`${where}: expected a key with two hexadecimal digits after each %, found ${describe(value)}`);
}

/** Returns the key that a bound of a range rule stands for. */
export function decodeBound(text: string): Uint8Array {
  const utf8 = new TextEncoder();
  const parts = text.split(/%([\da-f]{2})/i);
  return Uint8Array.from(parts.flatMap((part, i) => (i % 2 === 0 ? [...utf8.encode(part)] : parseInt(part, 16))));
}

function namesOf<T extends string>(value: unknown, known: readonly T[], where: string): readonly T[] {
  if (Array.isArray(value) && value.length > 0 && value.every((each) => known.includes(each as T))) {
    return [...new Set(value as T[])];
  }
  throw invalidRequest(`${where}: expected a list with ${known.join(' or ')}, found ${describe(value)}`);
}

function describe(value: unknown): string {
  return value === undefined ? 'nothing' : JSON.stringify(value).slice(0, 100);
}
