import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { join } from 'node:path';
import { Option, type Command } from 'commander';
import { makePrivateDirectory } from '../../../platform/disk/user-files.ts';
import { decodeAsciiFormat } from '../../../platform/disk/user-text.ts';
import { replaceFile } from '../../connect/replace-file.ts';
import type { KeyAndCertificate } from './make-certificate.ts';
import { UsageError } from '../../exit-code.ts';
import { days as parseDays } from '../../input/numbers.ts';
import { say, type Terminal } from '../../terminal/output.ts';
import { ListOption } from '../../input/repeated-flags.ts';

interface Options {
  readonly dir: string;
  readonly days: number;
}

/** Names by which a node is called on its own machine. */
const LOCAL_HOSTS = ['localhost', '127.0.0.1', '::1'];
const HOST_NAME = /^(?:\*\.)?[A-Za-z0-9_-]+(?:\.[A-Za-z0-9_-]+)*$/;
/** Matches only local users. Users of an external issuer log in with that issuer's tokens. */
const USER = /^[A-Za-z0-9][A-Za-z0-9._@-]{0,62}$/;
const CA = 'ca';

export function defineCert(cert: Command, terminal: Terminal): void {
  cert.addHelpText(
    'after',
    `
Keys and certificates for nodes with TLS, and for users. The authority (ca) signs the certificates of all
of them. Keep ca.key off the nodes: anyone who has it can join the cluster, and log in as any user.

Examples:
  cairn cert ca                                 once: certs/ca.crt and certs/ca.key
  cairn cert node n1 --host db1.example,10.0.0.1
  cairn cert client ann                         for the user ann, instead of a token
  cairn cert renew node-n1                      a running node reloads the files

  cairn serve --node-id n1 --tls-cert certs/node-n1.crt --tls-key certs/node-n1.key --tls-ca certs/ca.crt
  cairn get user:1 --tls-ca certs/ca.crt
  cairn get user:1 --tls-ca certs/ca.crt --tls-cert certs/client-ann.crt --tls-key certs/client-ann.key
  curl --cacert certs/ca.crt https://localhost:8080/api/v1/kv/user:1`,
  );
  const add = (name: string, description: string, days: number): Command =>
    cert
      .command(name)
      .description(description)
      .addOption(new Option('--dir <folder>', 'folder in which the keys and certificates are stored').default('certs'))
      .option('--days <duration>', 'how long the certificate is valid; a plain number means days', parseDays, days);
  add('ca', 'create the certificate authority (CA) of a cluster', 3650).action(makeCa.bind(null, terminal));
  add('node <node>', 'create the key and the certificate of a node', 365)
    .addOption(
      new ListOption('--host <names>', 'names and addresses by which clients call the node, separated by commas'),
    )
    .action(makeNode.bind(null, terminal));
  add('client <user>', 'create the key and the certificate of a user', 365).action(makeClient.bind(null, terminal));
  add(
    'renew <name>',
    'replace a certificate, such as node-n1, and its private key; the host or user names in it stay the same',
    365,
  ).action(renew.bind(null, terminal));
}

async function makeCa(terminal: Terminal, { dir, days }: Options): Promise<void> {
  const { makeAuthority } = await import('./make-certificate.ts');
  refuseExisting(dir, CA);
  save(terminal, dir, CA, await makeAuthority(days));
}

async function makeNode(
  terminal: Terminal,
  node: string,
  { dir, days, host = '' }: Options & { readonly host?: string },
): Promise<void> {
  if (!/^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/.test(node)) {
    throw new UsageError(`expected the name of a node, as in --node-id, found ${JSON.stringify(node)}`);
  }
  const hosts = host.split(',').map((name) => name.trim());
  const strange = hosts.find((name) => name !== '' && isIP(name) === 0 && !HOST_NAME.test(name));
  if (strange !== undefined) {
    throw new UsageError(`--host: expected names such as db1.example or addresses, found ${JSON.stringify(strange)}`);
  }
  const { makeNodeCertificate } = await import('./make-certificate.ts');
  const name = `node-${node}`;
  const authority = read(dir, CA, '`cairn cert ca` creates one');
  refuseExisting(dir, name);
  const names = [...new Set([...LOCAL_HOSTS, ...hosts])].filter((each) => each !== '');
  save(terminal, dir, name, await makeNodeCertificate(authority, node, names, days));
  if (names.length === LOCAL_HOSTS.length) {
    say(
      terminal,
      "This certificate is valid only for clients on the node's own machine. For other clients, " +
        "add the node's names with --host.",
    );
  }
}

async function makeClient(terminal: Terminal, user: string, { dir, days }: Options): Promise<void> {
  if (!USER.test(user)) {
    throw new UsageError(`expected the name of a user: letters, digits and ._@-; found ${JSON.stringify(user)}`);
  }
  const { makeUserCertificate } = await import('./make-certificate.ts');
  const name = `client-${user}`;
  const authority = read(dir, CA, '`cairn cert ca` creates one');
  refuseExisting(dir, name);
  save(terminal, dir, name, await makeUserCertificate(authority, user, days));
}

async function renew(terminal: Terminal, given: string, { dir, days }: Options): Promise<void> {
  const name = given.replace(/\.(?:crt|key)$/, '');
  if (name === CA)
    throw new UsageError(
      'the CA cannot be renewed, because all nodes and users would need new certificates; ' +
        'create a new CA in another --dir',
    );
  const { renewCertificate } = await import('./make-certificate.ts');
  const authority = read(dir, CA, 'the file is needed to sign the new certificate');
  if (!existsSync(join(dir, `${name}.crt`))) {
    const found = existsSync(dir)
      ? readdirSync(dir)
          .filter((file) => /^(?:node|client)-.*\.crt$/.test(file))
          .sort((a, b) => a.localeCompare(b))
      : [];
    const names = found.map((file) => file.slice(0, -'.crt'.length)).join(', ') || 'none';
    throw new UsageError(`there is no certificate ${JSON.stringify(given)} in ${dir} (available: ${names})`);
  }
  const { cert } = read(dir, name, 'renewal copies the host or user names from this certificate');
  save(terminal, dir, name, await renewCertificate(authority, cert, days));
}

function refuseExisting(dir: string, name: string): void {
  for (const file of [join(dir, `${name}.crt`), join(dir, `${name}.key`)]) {
    if (existsSync(file)) throw new UsageError(`${file} exists; \`cairn cert renew\` replaces a certificate`);
  }
}

function read(dir: string, name: string, hint: string): KeyAndCertificate {
  const [cert, key] = [`${name}.crt`, `${name}.key`].map((file) => {
    try {
      return decodeAsciiFormat(readFileSync(join(dir, file)), file);
    } catch (error) {
      throw new UsageError(`can't read ${join(dir, file)}: ${(error as Error).message}; ${hint}`, { cause: error });
    }
  });
  return { cert: cert!, key: key! };
}

/** Only the owner may read the key. Each file is replaced atomically. */
function save(terminal: Terminal, dir: string, name: string, { key, cert }: KeyAndCertificate): void {
  makePrivateDirectory(dir);
  const [keyFile, certFile] = [join(dir, `${name}.key`), join(dir, `${name}.crt`)];
  replaceFile(keyFile, key);
  replaceFile(certFile, cert, 0o644);
  say(terminal, `wrote ${keyFile}\nwrote ${certFile}`);
}
