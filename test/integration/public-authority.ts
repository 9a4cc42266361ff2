// The next module needs it, and imports run in their order.
import 'reflect-metadata';
import {
  BasicConstraintsExtension,
  ExtendedKeyUsageExtension,
  PemConverter,
  SubjectAlternativeNameExtension,
  X509CertificateGenerator,
  type Extension,
  type X509Certificate,
} from '@peculiar/x509';
import { webcrypto } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';

export const PUBLIC_NAME = 'db.example';
const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };
const SERVER_AUTH = '1.3.6.1.5.5.7.3.1';
const CLIENT_AUTH = '1.3.6.1.5.5.7.3.2';

interface Signed {
  readonly keys: webcrypto.CryptoKeyPair;
  readonly certificate: X509Certificate;
}

async function signed(name: string, issuer: Signed | null, extensions: Extension[]): Promise<Signed> {
  const keys = await webcrypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify']);
  const fields = {
    subject: `CN=${name}`,
    issuer: issuer?.certificate.subject ?? `CN=${name}`,
    notBefore: new Date(Date.now() - 3_600_000),
    publicKey: keys.publicKey,
    signingKey: (issuer?.keys ?? keys).privateKey,
    signingAlgorithm: ALGORITHM,
    extensions,
  };
  return { keys, certificate: await X509CertificateGenerator.create(fields, webcrypto) };
}

const root = await signed('Public root', null, [new BasicConstraintsExtension(true, undefined, true)]);
const intermediate = await signed('Public intermediate', root, [new BasicConstraintsExtension(true, 0, true)]);

export const PUBLIC_ROOT: string = root.certificate.toString('pem');

/** Writes what a public authority gives: a certificate for servers with one host name, and its chain. */
export async function writePublicCertificate(
  directory: string,
): Promise<{ readonly cert: string; readonly key: string; readonly serialNumber: string }> {
  const { keys, certificate } = await signed(PUBLIC_NAME, intermediate, [
    new SubjectAlternativeNameExtension([{ type: 'dns', value: PUBLIC_NAME }]),
    new ExtendedKeyUsageExtension([SERVER_AUTH]),
  ]);
  const [cert, key] = [join(directory, 'fullchain.pem'), join(directory, 'privkey.pem')];
  writeFileSync(key, PemConverter.encode(await webcrypto.subtle.exportKey('pkcs8', keys.privateKey), 'PRIVATE KEY'));
  writeFileSync(cert, `${certificate.toString('pem')}\n${intermediate.certificate.toString('pem')}\n`);
  return { cert, key, serialNumber: certificate.serialNumber.toUpperCase() };
}

/** A client certificate that has only a Common Name, with its chain, from a new authority. */
export async function makeForeignClient(
  name: string,
  authority: string,
): Promise<{ readonly cert: string; readonly key: string; readonly root: string }> {
  const top = await signed(`${authority} root`, null, [new BasicConstraintsExtension(true, undefined, true)]);
  const issuer = await signed(`${authority} intermediate`, top, [new BasicConstraintsExtension(true, 0, true)]);
  const { keys, certificate } = await signed(name, issuer, [new ExtendedKeyUsageExtension([CLIENT_AUTH])]);
  return {
    cert: `${certificate.toString('pem')}\n${issuer.certificate.toString('pem')}\n`,
    key: PemConverter.encode(await webcrypto.subtle.exportKey('pkcs8', keys.privateKey), 'PRIVATE KEY'),
    root: top.certificate.toString('pem'),
  };
}
