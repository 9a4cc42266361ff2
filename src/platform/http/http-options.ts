import type { CertificateFiles, Credentials } from '../network/certificates.ts';
import type { DescriptorReserve } from '../disk/descriptor-reserve.ts';

/** What both servers are made with. */
export interface HttpOptions {
  /** The requests of this port, such as health checks, do not wait behind those of clients. */
  readonly isUrgent?: boolean;
  /** Default: plain HTTP. */
  readonly certificate?: ServerCertificate | null;
  /** Default: every connection is accepted. */
  readonly descriptors?: DescriptorReserve;
}

/**
 * The certificate in two forms, as uWebSockets.js reads only files. Both may change while the
 * server runs.
 */
export interface ServerCertificate {
  readonly files: Pick<CertificateFiles, 'certFile' | 'keyFile'>;
  readonly credentials: Credentials;
}
