// The next module needs this polyfill, so the order of the imports matters.
import 'reflect-metadata';
import {
  AuthorityKeyIdentifierExtension,
  BasicConstraintsExtension,
  cryptoProvider,
  ExtendedKeyUsageExtension,
  KeyUsageFlags,
  KeyUsagesExtension,
  PemConverter,
  SubjectAlternativeNameExtension,
  SubjectKeyIdentifierExtension,
  X509Certificate,
  X509CertificateGenerator,
  type GeneralNameType,
} from '@peculiar/x509';
import { randomBytes, webcrypto } from 'node:crypto';
import { isIP } from 'node:net';
import { nodeUri, userUri } from '../../../platform/network/certificates.ts';

/** Both members are PEM text. */
export interface KeyAndCertificate {
  readonly key: string;
  readonly cert: string;
}

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };
const SERVER_AUTH = '1.3.6.1.5.5.7.3.1';
const CLIENT_AUTH = '1.3.6.1.5.5.7.3.2';
const DAY_MS = 24 * 3_600_000;
/** The clocks of other machines may be behind. */
const EARLIER_MS = 3_600_000;

cryptoProvider.set(webcrypto as never);

function newKeys(): Promise<webcrypto.CryptoKeyPair> {
  return webcrypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify']);
}

async function keyText(key: webcrypto.CryptoKey): Promise<string> {
  return `${PemConverter.encode(await webcrypto.subtle.exportKey('pkcs8', key), 'PRIVATE KEY')}\n`;
}

function common(days: number) {
  const nowMs = Date.now();
  return {
    // The leading 0 keeps the serial number positive, as X.509 requires.
    serialNumber: `0${randomBytes(16).toString('hex').slice(1)}`,
    notBefore: new Date(nowMs - EARLIER_MS),
    notAfter: new Date(nowMs + days * DAY_MS),
    signingAlgorithm: ALGORITHM,
  };
}

export async function makeAuthority(days: number): Promise<KeyAndCertificate> {
  const keys = await newKeys();
  const certificate = await X509CertificateGenerator.createSelfSigned({
    ...common(days),
    name: 'CN=Cairn CA',
    keys,
    extensions: [
      new BasicConstraintsExtension(true, 0, true),
      new KeyUsagesExtension(KeyUsageFlags.keyCertSign | KeyUsageFlags.cRLSign, true),
      await SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return { key: await keyText(keys.privateKey), cert: `${certificate.toString('pem')}\n` };
}

/** A certificate for a node. `hosts`: the names and addresses by which clients call it. */
export function makeNodeCertificate(
  authority: KeyAndCertificate,
  nodeId: string,
  hosts: readonly string[],
  days: number,
): Promise<KeyAndCertificate> {
  const names = hosts.map((host) => ({ type: (isIP(host) === 0 ? 'dns' : 'ip') as GeneralNameType, value: host }));
  return sign(authority, `CN=${nodeId}`, [...names, { type: 'url', value: nodeUri(nodeId) }], days);
}

/** A certificate by which a program or a person logs in as a user. */
export function makeUserCertificate(
  authority: KeyAndCertificate,
  user: string,
  days: number,
): Promise<KeyAndCertificate> {
  return sign(authority, `CN=${user}`, [{ type: 'url', value: userUri(user) }], days, [CLIENT_AUTH]);
}

/** A new key and certificate with the names of an old one, for the same purposes. */
export function renewCertificate(authority: KeyAndCertificate, old: string, days: number): Promise<KeyAndCertificate> {
  const { subject, extensions } = new X509Certificate(old);
  const names = extensions.find((extension) => extension instanceof SubjectAlternativeNameExtension);
  const purposes = extensions.find((extension) => extension instanceof ExtendedKeyUsageExtension);
  return sign(authority, subject, names?.names.toJSON() ?? [], days, purposes?.usages.map(String));
}

async function sign(
  authority: KeyAndCertificate,
  subject: string,
  names: readonly { readonly type: GeneralNameType; readonly value: string }[],
  days: number,
  purposes: readonly string[] = [SERVER_AUTH, CLIENT_AUTH],
): Promise<KeyAndCertificate> {
  const issuer = new X509Certificate(authority.cert);
  const [der] = PemConverter.decode(authority.key);
  const signingKey = await webcrypto.subtle.importKey('pkcs8', der!, ALGORITHM, false, ['sign']);
  const keys = await newKeys();
  const certificate = await X509CertificateGenerator.create({
    ...common(days),
    subject,
    issuer: issuer.subject,
    publicKey: keys.publicKey,
    signingKey,
    extensions: [
      new BasicConstraintsExtension(false, undefined, true),
      new KeyUsagesExtension(KeyUsageFlags.digitalSignature, true),
      new ExtendedKeyUsageExtension([...purposes]),
      new SubjectAlternativeNameExtension([...names]),
      await AuthorityKeyIdentifierExtension.create(issuer.publicKey),
    ],
  });
  return { key: await keyText(keys.privateKey), cert: `${certificate.toString('pem')}\n` };
}
