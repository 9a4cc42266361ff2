import path from 'node:path';
import type { Command } from 'commander';
import { clientTls } from '../../connect/client-tls.ts';
import { addOutputOption, type OutputOptions } from '../../connect/connection-options.ts';
import { UsageError } from '../../exit-code.ts';
import { PUBLIC_AUTHORITIES, serverNameOf } from '../../connect/fetch-node.ts';
import { say, warn, writeRows, type Terminal } from '../../terminal/output.ts';
import { contextNamed, readContexts, type Context } from '../../connect/contexts.ts';
import { writeContexts } from '../../connect/write-contexts.ts';
import { parseUrls } from '../../connect/node-urls.ts';
import { readToken } from '../../connect/token-option.ts';

const NAME = /^[A-Za-z0-9][\w.@-]{0,62}$/;
/** These variables take precedence over the current context. */
const VARIABLES = ['CAIRN_ENDPOINTS', 'CAIRN_HTTP', 'CAIRN_MANAGEMENT', 'CAIRN_URL', 'CAIRN_CONTEXT'];

export function defineContext(context: Command, terminal: Terminal): void {
  context.addHelpText(
    'after',
    `
A context stores the URL of a cluster, its CA certificate and your token. Commands use the one that
--context names, else the one in CAIRN_CONTEXT, else the current one. Contexts are stored in
~/.config/cairn/contexts.json, which only you can read.

Examples:
  cairn context set prod --url https://db1:8080,https://db2:8080 --tls-ca ca.crt
  cairn auth login --context prod --user ann --save
  cairn get user:1 --context prod
  cairn context use prod                for all commands, in all shells
  cairn context unset                   back to the node on this machine`,
  );
  context
    .command('set <context>')
    .description('create or replace a context')
    .requiredOption('--url <urls>', 'HTTP port or management port of one or more nodes, separated by commas')
    .option(
      '--endpoints <list>',
      'client ports of the nodes, as host:port; needed if the ports are mapped to other numbers, as in Docker',
    )
    .option(
      '--management <address>',
      'management port of a node, as host:port; needed if the port is mapped to another number, as in Docker',
    )
    .option('--tls-ca <file>', "CA certificate that signed the nodes' certificates")
    .option('--tls-server-name <name>', "host name to expect in the nodes' certificates", serverNameOf)
    .option('--tls-cert <file>', 'client certificate that identifies your user')
    .option('--tls-key <file>', 'private key for --tls-cert')
    .option(
      '--token-file <file>',
      'file with your token; the context stores its path, and each command reads the file again',
    )
    .action(set.bind(null, terminal));
  context
    .command('use <context>')
    .description('select the context (saved connection settings) that commands use by default')
    .action(use.bind(null, terminal));
  context
    .command('unset')
    .description('deselect the current context, so that commands use the node on this machine by default')
    .action(() => writeContexts(terminal, { ...readContexts(terminal), current: null }));
  addOutputOption(context.command('list').description('show the contexts, without their tokens'), 'table').action(
    list.bind(null, terminal),
  );
  context
    .command('delete <context>')
    .description('delete a context with its token')
    .action(remove.bind(null, terminal));
}

function set(terminal: Terminal, name: string, given: Context): void {
  if (!NAME.test(name)) {
    throw new UsageError(`expected the name of a context: letters, digits and ._@-; found ${JSON.stringify(name)}`);
  }
  const { tlsCa, tlsServerName, tlsCert, tlsKey, tokenFile } = given;
  const hasTls = (tlsCa ?? tlsServerName ?? tlsCert) !== undefined;
  const urls = parseUrls(given.url, '--url', hasTls);
  if (hasTls && urls[0]!.protocol !== 'https:') {
    throw new UsageError('--url: the TLS options require https://, not http://');
  }
  // Both throw for a file that can't be used.
  clientTls(given);
  if (tokenFile !== undefined) readToken(tokenFile, '--token-file');
  const files = Object.entries({ tlsCa: tlsCa === PUBLIC_AUTHORITIES ? undefined : tlsCa, tlsCert, tlsKey, tokenFile });
  const absolute = files.flatMap(([option, file]) =>
    file === undefined ? [] : [[option, path.resolve(file)] as const],
  );
  const contexts = readContexts(terminal);
  const hadToken = contexts.byName.get(name)?.token !== undefined;
  const url = urls.map(({ origin }) => origin).join(',');
  contexts.byName.set(name, { ...given, ...Object.fromEntries(absolute), url });
  writeContexts(terminal, contexts);
  if (hadToken) say(terminal, "The context's saved token is deleted; `cairn auth login --save` gets another one.");
  if (contexts.current !== name)
    say(terminal, `Use it with --context ${name}, or after \`cairn context use ${name}\`.`);
}

function use(terminal: Terminal, name: string): void {
  const contexts = readContexts(terminal);
  const { url } = contextNamed(contexts, name);
  writeContexts(terminal, { ...contexts, current: name });
  say(terminal, `Commands talk to ${url}.`);
  const stronger = VARIABLES.filter((variable) => terminal.environment[variable]);
  if (stronger.length > 0) warn(terminal, `these variables of your shell override the context: ${stronger.join(', ')}`);
}

async function list(terminal: Terminal, { output }: OutputOptions): Promise<void> {
  const { current, byName } = readContexts(terminal);
  const items = [...byName].map(([name, { token, ...context }]) => ({
    name,
    current: name === current,
    ...context,
    hasSavedToken: token !== undefined,
  }));
  const rows = items.map((item) => [
    ...[item.name, item.current ? 'yes' : '', item.url],
    item.hasSavedToken ? 'saved' : (item.tokenFile ?? ''),
  ]);
  await writeRows(terminal, output, items, ['NAME', 'CURRENT', 'URL', 'TOKEN'], rows);
}

function remove(terminal: Terminal, name: string): void {
  const contexts = readContexts(terminal);
  contextNamed(contexts, name);
  contexts.byName.delete(name);
  if (contexts.current === name) contexts.current = null;
  writeContexts(terminal, contexts);
}
