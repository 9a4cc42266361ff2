import { X509Certificate } from 'node:crypto';
import type { Socket } from 'node:net';
import { TLSSocket, type DetailedPeerCertificate } from 'node:tls';
import type { Certified } from '../../ports/network.js';
import { nodesOf, userOf } from './certificates.js';

const PEM_CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;
const MAX_CHAIN_LENGTH = 8;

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
  const authorities = (ca.match(PEM_CERTIFICATE) ?? []).flatMap(parseAuthority);
  for (let link = chain, length = 0; length < MAX_CHAIN_LENGTH; link = link.issuerCertificate, length++) {
    const certificate = new X509Certificate(link.raw);
    const hasSigned = (issuer: X509Certificate): boolean =>
      certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey);
    if (authorities.some(hasSigned)) return true;
    if (link.issuerCertificate === undefined || !hasSigned(new X509Certificate(link.issuerCertificate.raw))) break;
  }
  return false;
}

/** TLS does not trust a damaged certificate in the file either. */
function parseAuthority(pem: string): X509Certificate[] {
  try {
    return [new X509Certificate(pem)];
  } catch {
    return [];
  }
}
