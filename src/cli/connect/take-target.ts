/**
 * Turns --url, CAIRN_URL or a context into the options that commands read: `endpoints`, `http`, `management`, `token`
 * and the TLS options. An address that the user has named is kept, and flags take precedence over environment
 * variables.
 *
 * A token is sent only where it was meant to go. The token of a context goes only to the addresses of that context. A
 * token from an environment variable goes to a context only if CAIRN_CONTEXT names that context.
 */
import type { Command } from 'commander';
import type { PortName } from '../../server/api/operations/data-calls.ts';
import { environmentName, isNearMiss, nearMissProblem } from '../../server/config/option-names.ts';
import { UsageError } from '../exit-code.ts';
import { PUBLIC_AUTHORITIES, type TlsOptions } from './fetch-node.ts';
import { warn, type Terminal } from '../terminal/output.ts';
import { takeToken, usableToken } from './token-option.ts';
import { contextNamed, readContexts, savedToken, type Context } from './contexts.ts';
import { parseUrls } from './node-urls.ts';

interface Target {
  readonly source: 'flag' | 'variable' | 'current';
  /** Messages name the source of the target with this. */
  readonly where: string;
  /** Missing for a URL. */
  readonly name?: string;
  readonly context: Context;
}

/** The options are in the order of their importance to a command that has several. */
const ADDRESS_OPTIONS = ['endpoints', 'management', 'http'] as const;
type AddressOption = (typeof ADDRESS_OPTIONS)[number];
const PORTS: Readonly<Record<AddressOption, PortName>> = {
  endpoints: 'client',
  management: 'management',
  http: 'http',
};
const TLS_OPTIONS = ['tlsCa', 'tlsServerName', 'tlsCert', 'tlsKey'] as const;

/**
 * Runs before each command. Rejects with a UsageError, or with a NotServingError if no node
 * answers.
 */
export async function takeTarget(command: Command, terminal: Terminal): Promise<void> {
  if (!has(command, 'context')) return;
  // `doctor` checks this machine, also before anybody has made the token file.
  if (command.name() === 'doctor' && !['management', 'url', 'context'].some((name) => isNamed(command, name))) return;
  if (isNamed(command, 'url') || isNamed(command, 'context')) forgetAddressVariables(command);
  const needed = neededAddresses(command);
  const target = targetOf(command, terminal, needed);
  if (target?.name === undefined) takeToken(command, terminal);
  else takeContext(command, terminal, target);
  if (target !== null) await takeAddresses(command, target, needed);
  if (target?.where === 'CAIRN_URL') await takeAdminLogin(command, terminal, target);
}

/** Throws a UsageError if one of these unknown variables is meant to choose the cluster of this command. */
export function refuseMisspeltTarget(command: Command, { environment }: Terminal, unknown: readonly string[]): void {
  const isFlag = (name: string): boolean => command.getOptionValueSource(name) === 'cli';
  if (!has(command, 'context') || isFlag('url') || isFlag('context') || neededAddresses(command).every(isFlag)) return;
  for (const variable of unknown) {
    const meant = ['url', 'context', ...ADDRESS_OPTIONS].find((flag) => isNearMiss(variable, { flag }));
    // A correct variable with another value may be left over from the work with another cluster.
    if (meant === undefined || isFlag(meant) || environment[environmentName(meant)] === environment[variable]) continue;
    const remedy = 'Correct its name, unset it, or name the cluster with --url or --context';
    throw new UsageError(`${nearMissProblem(variable, [meant])} ${remedy}`);
  }
}

/** The password goes only to CAIRN_URL, and only if the command has no other credential. */
async function takeAdminLogin(command: Command, terminal: Terminal, { context, where }: Target): Promise<void> {
  const file = terminal.environment['CAIRN_ADMIN_PASSWORD_FILE'];
  const hasCredential = ['token', 'tlsCert'].some((option) => command.getOptionValue(option) !== undefined);
  if (!file || hasCredential || !has(command, 'tokenFile') || command.name() === 'init') return;
  const options = command.opts<TlsOptions & { timeoutMs: number }>();
  const urls = parseUrls(context.url, where, options.tlsCa !== undefined);
  const { logInAsAdmin } = await import('./admin-login.ts');
  command.setOptionValue('token', await logInAsAdmin(urls, { ...options }, file));
}

function has(command: Command, name: string): boolean {
  return command.options.some((option) => option.attributeName() === name);
}

function isNamed(command: Command, name: string): boolean {
  return ['cli', 'env'].includes(command.getOptionValueSource(name) ?? '');
}

/** The variables may have been set for another cluster than the command line names. */
function forgetAddressVariables(command: Command): void {
  for (const option of command.options) {
    const name = ADDRESS_OPTIONS.find((each) => each === option.attributeName());
    if (name !== undefined && command.getOptionValueSource(name) === 'env') {
      command.setOptionValueWithSource(name, option.defaultValue, 'default');
    }
  }
}

/** Returns the address options that the command needs, with its main address first. */
function neededAddresses(command: Command): AddressOption[] {
  // In `cairn cluster`, --endpoints is an alias of --management.
  if (command.parent?.name() === 'cluster') return [isNamed(command, 'endpoints') ? 'endpoints' : 'management'];
  if (command.name() === 'bench') return [isNamed(command, 'http') ? 'http' : 'endpoints'];
  const lacksUsers = has(command, 'withUsers') && command.getOptionValue('withUsers') !== true;
  return ADDRESS_OPTIONS.filter((name) => has(command, name) && !(name === 'management' && lacksUsers));
}

/** Returns null if the command uses its address options or their defaults. */
function targetOf(command: Command, terminal: Terminal, needed: readonly AddressOption[]): Target | null {
  const { url, context } = command.opts<{ url?: string; context?: string }>();
  const { CAIRN_URL, CAIRN_CONTEXT } = terminal.environment;
  const main = needed[0]!;
  if (isNamed(command, main)) {
    const isVariable = command.getOptionValueSource(main) === 'env';
    if (context !== undefined) warn(terminal, `--${main} overrides --context, so the context's settings are not used`);
    // A URL that is given in another way may well be that of another cluster.
    const beside = isVariable ? CAIRN_URL : url;
    if (!beside || needed.every((name) => isNamed(command, name))) return null;
    return urlTarget(beside, isVariable ? 'variable' : 'flag');
  }
  if (url !== undefined) return urlTarget(url, 'flag');
  if (context === undefined && CAIRN_URL) return urlTarget(CAIRN_URL, 'variable');
  const contexts = readContexts(terminal);
  const name = context ?? (CAIRN_CONTEXT || contexts.current);
  if (name === null) return null;
  const stray = needed.find((each) => isNamed(command, each));
  if (stray !== undefined) {
    const why = 'because its token must not be sent to another address';
    throw new UsageError(`--${stray} and CAIRN_${stray.toUpperCase()} cannot be used with the context ${name}, ${why}`);
  }
  const source = context === undefined ? (CAIRN_CONTEXT ? 'variable' : 'current') : 'flag';
  return { source, where: `context ${name}`, name, context: contextNamed(contexts, name) };
}

function urlTarget(url: string, source: 'flag' | 'variable'): Target {
  return { source, where: source === 'flag' ? '--url' : 'CAIRN_URL', context: { url } };
}

/** Flags override the context. Environment variables override it only if CAIRN_CONTEXT has chosen it. */
function takeContext(command: Command, terminal: Terminal, { source, name, context }: Target): void {
  const isOverridden = (option: string): boolean =>
    source === 'variable' ? isNamed(command, option) : command.getOptionValueSource(option) === 'cli';
  command.setOptionValue('usedContext', name);
  for (const option of TLS_OPTIONS) if (!isOverridden(option)) command.setOptionValue(option, context[option]);
  if (!has(command, 'tokenFile')) return;
  const variable = ['CAIRN_TOKEN', 'CAIRN_TOKEN_FILE'].find((each) => terminal.environment[each]);
  const hasFlag = ['token', 'tokenFile'].some((option) => command.getOptionValueSource(option) === 'cli');
  if (hasFlag || (variable !== undefined && source === 'variable')) return takeToken(command, terminal);
  if (variable !== undefined && source === 'current') {
    warn(
      terminal,
      `${variable} is not sent to the context ${name}, because that token may be meant for another cluster; ` +
        `set CAIRN_CONTEXT=${name} to send it`,
    );
  }
  if (context.token !== undefined) {
    const token = usableToken(context.token, `context ${name}`, terminal);
    command.setOptionValue('token', token && savedToken(terminal, name!, context));
  } else if (context.tokenFile !== undefined) {
    takeToken(command.setOptionValueWithSource('tokenFile', context.tokenFile, 'cli'), terminal);
  }
}

async function takeAddresses(command: Command, target: Target, needed: readonly AddressOption[]): Promise<void> {
  const { endpoints, management, url } = target.context;
  const all = parseUrls(url, target.where, command.getOptionValue('tlsCa') !== undefined);
  // The secret of a data directory is for one node.
  const urls = command.name() === 'init' ? all.slice(0, 1) : all;
  takeScheme(command, target, urls[0]!);
  const set = (name: string, value: string): void => void command.setOptionValueWithSource(name, value, 'config');
  const stored = {
    endpoints,
    management: management?.replace(/^(?!https?:\/\/)/, `${urls[0]!.protocol}//`),
    http: urls.length === 1 ? urls[0]!.origin : undefined,
  };
  const open = needed.filter((name) => !isNamed(command, name));
  for (const name of open) if (stored[name] !== undefined) set(name, stored[name]);
  if (endpoints !== undefined) command.setOptionValue('isMapped', true);
  const missing = open.filter((name) => stored[name] === undefined);
  if (missing.length === 0) return;
  const { findNodes } = await import('./find-ports.ts');
  const wanted = missing.map((name) => PORTS[name]);
  const nodes = await findNodes(urls, wanted, command.opts<TlsOptions & { timeoutMs: number }>());
  const isStatus = command.parent?.name() === 'cluster' && command.name() === 'status';
  for (const name of missing) {
    const addresses = nodes.map((node) => node.addresses[PORTS[name]]!);
    set(name, name === 'endpoints' || isStatus ? addresses.join(',') : addresses[0]!);
  }
  if (nodes.some(({ isMapped }) => isMapped)) command.setOptionValue('isMapped', true);
}

/** The scheme of the URL says for all ports whether they speak TLS. */
function takeScheme(command: Command, { where }: Target, { protocol }: URL): void {
  if (protocol === 'https:') {
    command.setOptionValue('tlsCa', command.getOptionValue('tlsCa') ?? PUBLIC_AUTHORITIES);
    return;
  }
  if (TLS_OPTIONS.some((option) => command.getOptionValueSource(option) === 'cli')) {
    throw new UsageError(`${where}: the TLS options require https://, not http://`);
  }
  for (const option of TLS_OPTIONS) command.setOptionValue(option, undefined);
  command.setOptionValue('isPlain', true);
}
