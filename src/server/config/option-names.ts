import type { OptionDefinition } from './option-definition.ts';

export type Environment = Readonly<Record<string, string | undefined>>;

const PREFIX = 'CAIRN_';
/** Options of other commands that have a variable too, and `--config` of a node. */
const COMMAND_FLAGS: readonly string[] = [
  'client-cert',
  'client-key',
  'config',
  'context',
  'endpoints',
  'feed-secret',
  'http',
  'management',
  'nats-token',
  'tls-server-name',
  'token',
  'token-file',
  'url',
];
/**
 * Variables of the tests and the benchmarks, one that a parent process sets for a node, and those
 * that `cairn lock` sets for its command.
 */
const OF_TOOLS =
  /^CAIRN_(?:LOCK_(?:TOKEN|KEY)|STOP_WITH_PARENT|REWRITE|(?:CLUSTER_)?KILL_ROUNDS|(?:BENCH|CHAOS|TEST)_.+)$/;
/**
 * Kubernetes sets variables for each service. For "cairn-http" these are CAIRN_HTTP_SERVICE_HOST,
 * CAIRN_HTTP_PORT_8080_TCP_ADDR and more, and CAIRN_HTTP_PORT is `tcp://10.0.0.1:8080`.
 */
const SERVICE_NAME = /_SERVICE_(?:HOST|PORT(?:_.+)?)$|_PORT_\d+_(?:TCP|UDP|SCTP)(?:_(?:PROTO|PORT|ADDR))?$/;
const SERVICE_VALUE = /^(?:tcp|udp|sctp):\/\//;
/** A misspelt name may have this share of wrong letters. */
const MAX_WRONG = 1 / 3;
/** A near miss stops a node or a command, so it must be closer than a name that only gets a hint. */
const MAX_WRONG_OF_NEAR_MISS = 1 / 6;
/** These endings only name the kind of a value. People omit them and mix them up, and add them to any path. */
const KIND_OF_VALUE = /(?:file|path|command|cmd|mb|ms|(?<=data)dir(?:ectory)?)$/;
/** These names look like a variable of Cairn, but have a meaning of their own. */
const OTHER_TERMS = /^CAIRN_(?:NODE_IP|HOSTS|ZONES|HTTPS(?:_PORT)?|ENCRYPTION_KEY_ID)$/;

export function environmentName(flag: string): string {
  return PREFIX + flag.replaceAll('-', '_').toUpperCase();
}

/** Whether the variable is known, but not one of `OPTIONS` in options.ts. */
export function isOfOthers(variable: string): boolean {
  return OF_TOOLS.test(variable) || COMMAND_FLAGS.some((flag) => environmentName(flag) === variable);
}

/** Whether a variable may be meant as an option of a node. */
export function mayNameOptions(environment: Environment): boolean {
  return Object.keys(environment).some((name) => name.startsWith(PREFIX) && !isOfOthers(name));
}

export interface ReadEnvironment {
  /** The options of a node that it sets, by flag. */
  readonly values: ReadonlyMap<string, string>;
  /** The CAIRN_ variables that are no options. Other programs may own them, so only a near miss is an error. */
  readonly ignored: readonly string[];
  /** A "did you mean" hint for each ignored variable that is close to an option of any command. */
  readonly hints: readonly string[];
}

/** Empty variables, and those that Kubernetes sets for a service, count as absent. */
export function readEnvironment(environment: Environment, flags: readonly string[]): ReadEnvironment {
  const byVariable = new Map(flags.map((flag) => [environmentName(flag), flag]));
  const values = new Map<string, string>();
  const ignored: string[] = [];
  const hints: string[] = [];
  for (const [variable, value = ''] of Object.entries(environment)) {
    const isForeign = !variable.startsWith(PREFIX) || isOfOthers(variable);
    const flag = byVariable.get(variable);
    const isServiceLink = SERVICE_VALUE.test(value) && (flag !== undefined || variable.endsWith('_PORT'));
    if (isForeign || value === '' || SERVICE_NAME.test(variable) || isServiceLink) continue;
    if (flag !== undefined) {
      values.set(flag, value);
      continue;
    }
    ignored.push(variable);
    const nearest = nearestOption(variable.slice(PREFIX.length), [...flags, ...COMMAND_FLAGS]);
    if (nearest !== null) hints.push(`${variable}: did you mean ${environmentName(nearest)}?`);
  }
  return { values, ignored, hints };
}

/**
 * Whether an unknown variable is almost certainly meant as this option. Nodes and commands share this rule. It looks
 * only at the spelling, because a name that merely shares a word with an option usually belongs to another program.
 */
export function isNearMiss(variable: string, { flag, isPath }: Pick<OptionDefinition, 'flag' | 'isPath'>): boolean {
  if (OTHER_TERMS.test(variable)) return false;
  const [written, known] = [lettersOf(variable), lettersOf(environmentName(flag))];
  // A short name is one letter away from many words, as HOST is from POST, but typos rarely hit the first letter.
  if (isTypo(written, known) || (written[0] === known[0] && editDistance(written, known) === 1)) return true;
  const stemOf = (letters: string): string => letters.replace(KIND_OF_VALUE, '');
  return (isPath === true || KIND_OF_VALUE.test(known)) && isTypo(stemOf(written), stemOf(known));
}

/** The message does not show the value, which may be a secret. */
export function nearMissProblem(variable: string, flags: readonly string[]): string {
  return `unknown variable ${variable}; did you mean ${flags.map(environmentName).join(' or ')}?`;
}

/** The name of a variable in lower case, without its prefix and its separators. */
export function lettersOf(variable: string): string {
  return variable.slice(PREFIX.length).toLowerCase().replaceAll(/[_-]/g, '');
}

/** Whether few letters are wrong, or letters or words are only swapped. */
function isTypo(written: string, known: string): boolean {
  const sorted = (letters: string): string => Buffer.from(letters).sort().join();
  return editDistance(written, known) <= MAX_WRONG_OF_NEAR_MISS * known.length || sorted(written) === sorted(known);
}

/** The flag most like `name`, or null. `name` is a flag, or a variable without its prefix. */
export function nearestOption(name: string, flags: readonly string[]): string | null {
  const written = name.toLowerCase().replaceAll('_', '-');
  const words = written.split('-');
  let nearest: string | null = null;
  let least = Infinity;
  for (const flag of flags) {
    const distance = editDistance(written, flag);
    const known = flag.split('-');
    const isLike =
      distance <= MAX_WRONG * Math.max(written.length, flag.length) || words.every((word) => known.includes(word));
    if (!isLike || distance >= least) continue;
    nearest = flag;
    least = distance;
  }
  return nearest;
}

/** The number of letters to insert, remove or replace (Levenshtein). */
function editDistance(from: string, to: string): number {
  let row = Array.from({ length: to.length + 1 }, (_, i) => i);
  for (let i = 1; i <= from.length; i++) {
    const next = [i];
    for (let j = 1; j <= to.length; j++) {
      const replaced = row[j - 1]! + (from[i - 1] === to[j - 1] ? 0 : 1);
      next.push(Math.min(replaced, row[j]! + 1, next[j - 1]! + 1));
    }
    row = next;
  }
  return row[to.length]!;
}
