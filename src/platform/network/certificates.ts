import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import type { Socket } from 'node:net';
import { createSecureContext, TLSSocket, type DetailedPeerCertificate } from 'node:tls';
import { CairnError } from '../../base/errors.ts';
import { ANY_NODE, type Certified } from '../../ports/network.ts';
import { decodeAsciiFormat, readUserBytes } from '../disk/user-text.ts';
import { authorityExpiries, certificatesIn, certificateExpiry, type Expiry } from './certificate-expiry.ts';

export interface CertificateFiles {
  readonly certFile: string;
  readonly keyFile: string;
  /** The certificate of the CA, or '' if no certificates are verified. */
  readonly caFile: string;
}

/** What a TLS connection needs, as text (PEM). */
export interface Credentials {
  readonly cert: string;
  readonly key: string;
  readonly ca?: string;
}

type Expiries = readonly [own: Expiry, ...authorities: Expiry[]];

const NODE_NAME = /(?:^|, )URI:cairn:node:([A-Za-z0-9._-]+)(?=,|$)/g;
/** All nodes may share a certificate with this name. Helm can write no URI, and no public CA signs `.invalid`. */
const SHARED_NAME = /(?:^|, )DNS:nodes\.cairn\.invalid(?=,|$)/;
const USER_NAME = /(?:^|, )URI:cairn:user:([A-Za-z0-9._@-]+)(?=,|$)/g;
const MAX_CHAIN_LENGTH = 8;
const POLL_INTERVAL_MS = 5_000;

export interface CertificateRules {
  /** Errors name the options `--<flagStart>-cert` and `--<flagStart>-key`. Default: `tls`. */
  readonly flagStart?: string;
  /** The option that errors name for `caFile`. Default: `tls-ca`. */
  readonly caFlag?: string;
  /** Throws CairnError 'configuration' if a certificate that names these nodes is the wrong one. */
  readonly mustFit?: (nodes: readonly string[]) => void;
}

/** Callbacks for events of the certificate while the node runs. */
export interface CertificateListeners {
  /** The files have changed, and are valid. */
  readonly onChanged: () => void;
  /** The changed files are invalid. The previous certificate stays in use until the files change again. */
  readonly onProblem: (error: CairnError) => void;
}

/** The name of a node in its certificate. Names of hosts don't say which node it is. */
export function nodeUri(nodeId: string): string {
  return `cairn:node:${nodeId}`;
}

/** The nodes that may use the certificate. */
export function nodesOf(certificate: X509Certificate): string[] {
  if (SHARED_NAME.test(certificate.subjectAltName ?? '')) return [ANY_NODE];
  return Array.from((certificate.subjectAltName ?? '').matchAll(NODE_NAME), (match) => match[1]!);
}

/** The name of a user in a certificate. */
export function userUri(user: string): string {
  return `cairn:user:${user}`;
}

/** The user whom the certificate names. Otherwise, what it has instead. */
export function userOf(certificate: X509Certificate): { readonly user: string } | { readonly problem: string } {
  const users = Array.from((certificate.subjectAltName ?? '').matchAll(USER_NAME), (match) => match[1]!);
  const nodes = nodesOf(certificate);
  // A node certificate only identifies a node. It gives no rights on data.
  if (nodes.length > 0) return { problem: `one of node ${nodes.join(', ')}` };
  if (users.length === 1) return { user: users[0]! };
  return { problem: users.length === 0 ? 'one that names no user' : `one for several users: ${users.join(', ')}` };
}

/**
 * Whom the certificate of the other end names: nobody if it has expired, or if no trusted authority has signed it. A
 * certificate from an authority in `commonNameCa` (PEM) names a user by its Common Name, unless it belongs to a node.
 */
export function certified(socket: Socket, commonNameCa?: string): Certified {
  if (!(socket instanceof TLSSocket)) return {};
  const { raw, subject } = socket.getPeerCertificate();
  if (raw === undefined) return {};
  const certificate = new X509Certificate(raw);
  // A session that is resumed is not verified again.
  const certifiedUntilMs = Date.parse(certificate.validTo);
  const reason = socket.authorized ? certifiedUntilMs <= Date.now() && 'CERT_HAS_EXPIRED' : socket.authorizationError;
  if (reason) return { certifiedNodes: [], certificateProblem: `one that is not valid here (${String(reason)})` };
  const certifiedNodes = nodesOf(certificate);
  const usesCommonName =
    commonNameCa !== undefined && certifiedNodes.length === 0 && leadsTo(socket.getPeerCertificate(true), commonNameCa);
  const found = usesCommonName ? userOfCommonName(subject?.CN) : userOf(certificate);
  return {
    certifiedNodes,
    ...('user' in found ? { certifiedUser: found.user, certifiedUntilMs } : { certificateProblem: found.problem }),
  };
}

function userOfCommonName(name: unknown): ReturnType<typeof userOf> {
  return typeof name === 'string' && name !== '' ? { user: name } : { problem: 'one without exactly one Common Name' };
}

/**
 * The handshake does not tell which of the trusted authorities it has used. Node.js links a chain by names, which the
 * client chooses, so each signature is verified here.
 */
function leadsTo(chain: DetailedPeerCertificate, ca: string): boolean {
  const authorities = certificatesIn(ca);
  for (let link = chain, length = 0; length < MAX_CHAIN_LENGTH; link = link.issuerCertificate, length++) {
    const certificate = new X509Certificate(link.raw);
    const hasSigned = (issuer: X509Certificate): boolean =>
      certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey);
    if (authorities.some(hasSigned)) return true;
    if (link.issuerCertificate === undefined || !hasSigned(new X509Certificate(link.issuerCertificate.raw))) break;
  }
  return false;
}

/**
 * The certificate of this node. Its files may be replaced while the node runs: the new certificate is used for new
 * connections.
 */
export class Certificates {
  readonly files: CertificateFiles;
  #credentials: Credentials;
  #expiries: Expiries;
  readonly #rules: CertificateRules;
  /** The contents of the files at the last poll, or the reason why they could not be read. */
  #seen: string;
  #timer: NodeJS.Timeout | null = null;
  #isClosed = false;

  /** Throws CairnError 'configuration' if the files don't fit. */
  constructor(files: CertificateFiles, rules: CertificateRules = {}) {
    this.files = files;
    this.#rules = rules;
    const texts = optionsOf(files, rules).map(([flag, file]) => {
      try {
        return file === '' ? '' : decodeAsciiFormat(readUserBytes(file), file);
      } catch (error) {
        throw unreadable(flag, file, error);
      }
    });
    this.#seen = texts.join('\n');
    [this.#credentials, this.#expiries] = checked(files, rules, texts);
  }

  get credentials(): Credentials {
    return this.#credentials;
  }

  get expiries(): Expiries {
    return this.#expiries;
  }

  get nodes(): readonly string[] {
    return nodesOf(new X509Certificate(this.#credentials.cert));
  }

  /** Starts polling the files for changes. */
  watch(listeners: CertificateListeners): void {
    // The next poll is scheduled only after this poll has ended, because the disk may hang.
    const next = (): void => {
      if (this.#isClosed) return;
      this.#timer = setTimeout(() => void this.#poll(listeners).then(next), POLL_INTERVAL_MS);
      this.#timer.unref();
    };
    void this.#poll(listeners).then(next);
  }

  close(): void {
    this.#isClosed = true;
    if (this.#timer !== null) clearTimeout(this.#timer);
  }

  async #poll({ onChanged, onProblem }: CertificateListeners): Promise<void> {
    try {
      const texts = await Promise.all(
        optionsOf(this.files, this.#rules).map(async ([flag, file]) => {
          if (file === '') return '';
          return readFile(file)
            .then((bytes) => decodeAsciiFormat(bytes, file))
            .catch((error: unknown) => Promise.reject(unreadable(flag, file, error)));
        }),
      );
      const seen = texts.join('\n');
      if (seen === this.#seen || this.#isClosed) return;
      this.#seen = seen;
      [this.#credentials, this.#expiries] = checked(this.files, this.#rules, texts);
    } catch (error) {
      const problem = error as CairnError;
      if (problem.message === this.#seen) return;
      if (problem.cause !== undefined) this.#seen = problem.message;
      onProblem(problem);
      return;
    }
    onChanged();
  }
}

function optionsOf(
  { certFile, keyFile, caFile }: CertificateFiles,
  { flagStart = 'tls', caFlag = 'tls-ca' }: CertificateRules,
): readonly (readonly [flag: string, file: string])[] {
  return [
    [`${flagStart}-cert`, certFile],
    [`${flagStart}-key`, keyFile],
    [caFlag, caFile],
  ];
}

/** `texts` has what the files hold, in the order of `optionsOf`. */
function checked(
  { certFile, keyFile, caFile }: CertificateFiles,
  { flagStart = 'tls', caFlag = 'tls-ca', mustFit }: CertificateRules,
  texts: readonly string[],
): [Credentials, Expiries] {
  const [cert, key, ca] = texts as [string, string, string];
  const [certFlag, keyFlag] = [`${flagStart}-cert`, `${flagStart}-key`];
  const certificate = parsed(certFlag, certFile, 'a certificate', () => new X509Certificate(cert));
  const privateKey = parsed(keyFlag, keyFile, 'a private key', () => createPrivateKey(key));
  if (!certificate.checkPrivateKey(privateKey)) {
    throw wrong(keyFlag, `the certificate ${certFile} does not match the private key in ${keyFile}`);
  }
  const expiresAtMs = Date.parse(certificate.validTo);
  if (expiresAtMs <= Date.now()) throw wrong(certFlag, `${certFile} has expired on ${certificate.validTo}`);
  // The files may hold several certificates. A wrong one must not be found at the first connection.
  parsed(certFlag, certFile, 'certificates', () => createSecureContext({ cert, key }));
  mustFit?.(nodesOf(certificate));
  const chain = certificatesIn(cert);
  const remedy =
    nodesOf(certificate).length > 0 ? 'renew it with `cairn cert renew`' : 'get a new certificate from its CA';
  const expiries: Expiries = [
    certificateExpiry(certificate, certFile, 'the certificate of this node', remedy),
    ...authorityExpiries(chain.slice(1), certFile, [certificate]),
    ...authorityExpiries(certificatesIn(ca), caFile, chain),
  ];
  if (caFile === '') return [{ cert, key }, expiries];
  parsed(caFlag, caFile, 'a certificate', () => new X509Certificate(ca));
  parsed(caFlag, caFile, 'certificates', () => createSecureContext({ ca }));
  return [{ cert, key, ca }, expiries];
}

function unreadable(flag: string, file: string, cause: unknown): CairnError {
  return new CairnError('configuration', `--${flag}: can't read ${file}: ${(cause as Error).message}`, { cause });
}

function parsed<T>(flag: string, file: string, expected: string, parse: () => T): T {
  try {
    return parse();
  } catch {
    throw wrong(flag, `${file} does not contain ${expected} in PEM format`);
  }
}

function wrong(flag: string, problem: string): CairnError {
  return new CairnError('configuration', `--${flag}: ${problem}`);
}
