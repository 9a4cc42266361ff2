import { statSync } from 'node:fs';
import path from 'node:path';
import { parseJsonText } from '../../base/parse-json.ts';
import { readTextFile, rereader } from '../../platform/disk/user-text.ts';
import { isToken } from '../../platform/secrets/token-file.ts';
import { UsageError } from '../exit-code.ts';
import { warn, type Terminal } from '../terminal/output.ts';

/**
 * How to reach one cluster. The members are named as the options of commands, and paths are
 * absolute.
 */
export interface Context {
  readonly url: string;
  readonly endpoints?: string;
  readonly management?: string;
  readonly tlsCa?: string;
  readonly tlsServerName?: string;
  readonly tlsCert?: string;
  readonly tlsKey?: string;
  readonly tokenFile?: string;
  /** `cairn auth login --save` stores it. */
  readonly token?: string;
}

export interface Contexts {
  current: string | null;
  readonly byName: Map<string, Context>;
}

/** Null for a user without a home directory. */
export function contextsFile({ environment: { XDG_CONFIG_HOME, HOME } }: Terminal): string | null {
  const folder = XDG_CONFIG_HOME || (HOME && path.join(HOME, '.config'));
  return folder ? path.join(folder, 'cairn', 'contexts.json') : null;
}

/** Follows later logins with `--save`. If the context gets other addresses, its tokens are for another cluster. */
export function savedToken(terminal: Terminal, name: string, first: Context): () => string {
  const file = contextsFile(terminal)!;
  return rereader([file], first.token!, () => {
    const { url, endpoints, management, token = '' } = contextNamed(parse(readTextFile(file)), name);
    if (url === first.url && endpoints === first.endpoints && management === first.management && isToken(token))
      return token;
    throw new UsageError(`the context ${name} has no token for these nodes`);
  });
}

/** Throws a UsageError, which shows nothing of the file. */
export function readContexts(terminal: Terminal): Contexts {
  const file = contextsFile(terminal);
  const mode = file === null ? null : modeOf(file);
  if (file === null || mode === null) return { current: null, byName: new Map() };
  let contexts: Contexts;
  try {
    contexts = parse(readTextFile(file));
  } catch (error) {
    const reason = error instanceof SyntaxError ? 'it is not JSON' : (error as Error).message;
    throw new UsageError(`can't read the contexts in ${file}: ${reason}; correct the file or delete it`);
  }
  if ((mode & 0o077) !== 0 && [...contexts.byName.values()].some(({ token }) => token !== undefined)) {
    warn(terminal, `other users can read the tokens in ${file}; run: chmod 600 ${file}`);
  }
  return contexts;
}

/**
 * Null if there is no file, or if the home directory is that of another user, as under `sudo -u`.
 */
function modeOf(file: string): number | null {
  try {
    return statSync(file).mode;
  } catch {
    return null;
  }
}

function parse(text: string): Contexts {
  const { current = null, contexts = {} } = parseJsonText(text) as { current?: string; contexts?: object };
  const byName = new Map<string, Context>(Object.entries(contexts));
  for (const [name, context] of byName) {
    if (typeof context?.url !== 'string' || Object.values(context).some((value) => typeof value !== 'string')) {
      throw new Error(`the context ${JSON.stringify(name)} needs a "url", and all its settings must be strings`);
    }
  }
  return { current, byName };
}

/** Throws a UsageError. */
export function contextNamed({ byName }: Contexts, name: string): Context {
  const context = byName.get(name);
  if (context !== undefined) return context;
  const known = [...byName.keys()].join(', ') || 'none; `cairn context set` creates one';
  throw new UsageError(`there is no context ${JSON.stringify(name)} (available: ${known})`);
}
