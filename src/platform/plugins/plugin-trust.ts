import { X509Certificate } from 'node:crypto';
import path from 'node:path';
import type { StartMessage } from '../../base/plugin-messages.js';
import type { Certificates } from '../network/certificates.js';

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

/**
 * How a plugin verifies the client port of its node. It connects to a local address, which the
 * certificate need not name, so it expects a name that the certificate has. And `--tls-ca` need not
 * have signed the certificate for clients.
 */
export function pluginTrust({ credentials, files }: Pick<Certificates, 'credentials' | 'files'>): StartMessage['tls'] {
  const chain = certificatesIn(credentials.cert);
  const isSignedBy = (issuers: readonly X509Certificate[]): boolean =>
    chain.some((own) => issuers.some((issuer) => own.verify(issuer.publicKey)));
  const roots = chain.filter((own) => own.verify(own.publicKey));
  const caFile = isSignedBy(certificatesIn(credentials.ca ?? ''))
    ? files.caFile
    : isSignedBy(roots)
      ? files.certFile
      : '';
  return { caFile: caFile === '' ? '' : path.resolve(caFile), serverName: nameIn(chain[0]!) };
}

function certificatesIn(pem: string): X509Certificate[] {
  return Array.from(pem.matchAll(CERTIFICATE), ([text]) => new X509Certificate(text));
}

function nameIn({ subjectAltName = '', subject }: X509Certificate): string {
  const found =
    /(?:^|, )DNS:([\w*.-]+)(?=,|$)/.exec(subjectAltName) ??
    /(?:^|, )IP Address:([\dA-Fa-f.:]+)(?=,|$)/.exec(subjectAltName) ??
    /^CN=([\w*.-]+)$/m.exec(subject);
  return found?.[1]!.replace('*', 'node') ?? '';
}
