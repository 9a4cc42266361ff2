import { CairnError } from '../base/errors.js';

export type Environment = Readonly<Record<string, string | undefined>>;

const PREFIX = 'CAIRN_';
/** Options of other commands that have a variable too, and `--config` of a node. */
const COMMAND_FLAGS: readonly string[] = [
  'client-cert',
  'client-key',
  'config',
  'endpoints',
  'http',
  'management',
  'tls-server-name',
  'token',
  'token-file',
];
/**
 * Released versions start with variables that are like these options, such as CAIRN_SERVER or CAIRN_ROLES, and
 * only warn. So these are not taken for misspellings.
 */
const LATER_FLAGS: ReadonlySet<string> = new Set([
  'http-server',
  'jwt-roles-claim',
  'tls-server-cert',
  'tls-server-key',
  'tls-server-name',
]);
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
const MOST_WRONG = 1 / 3;

export function environmentName(flag: string): string {
  return PREFIX + flag.replaceAll('-', '_').toUpperCase();
}

/** Whether the variable is known, but not one of `OPTIONS` in config.ts. */
export function isOfOthers(variable: string): boolean {
  return OF_TOOLS.test(variable) || COMMAND_FLAGS.some((flag) => environmentName(flag) === variable);
}

/** Whether a variable may be meant as an option of a node. */
export function mayNameOptions(environment: Environment): boolean {
  return Object.keys(environment).some((name) => name.startsWith(PREFIX) && !isOfOthers(name));
}

/**
 * Returns the options of a node that the environment sets, by flag, and in `ignored` the variables
 * that are like no option. Empty variables count as absent. Throws CairnError 'configuration' for a
 * variable that is nearly an option, of a node or of another command.
 */
export function readEnvironment(
  environment: Environment,
  flags: readonly string[],
): { readonly values: ReadonlyMap<string, string>; readonly ignored: readonly string[] } {
  const byVariable = new Map(flags.map((flag) => [environmentName(flag), flag]));
  const values = new Map<string, string>();
  const ignored: string[] = [];
  for (const [variable, value = ''] of Object.entries(environment)) {
    const isForeign = !variable.startsWith(PREFIX) || isOfOthers(variable);
    if (isForeign || value === '' || SERVICE_NAME.test(variable) || SERVICE_VALUE.test(value)) continue;
    const flag = byVariable.get(variable);
    if (flag !== undefined) {
      values.set(flag, value);
      continue;
    }
    const known = [...flags, ...COMMAND_FLAGS].filter((each) => !LATER_FLAGS.has(each));
    const nearest = nearestOption(variable.slice(PREFIX.length), known);
    if (nearest === null) ignored.push(variable);
    else throw new CairnError('configuration', `${variable}: unknown; did you mean ${environmentName(nearest)}?`);
  }
  return { values, ignored };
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
      distance <= MOST_WRONG * Math.max(written.length, flag.length) || words.every((word) => known.includes(word));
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
