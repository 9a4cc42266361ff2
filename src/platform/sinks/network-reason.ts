const REASONS: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'that the connection was refused',
  ECONNRESET: 'that the connection was closed',
  EPIPE: 'that the connection was closed',
  ENOTFOUND: 'no host of this name',
  EAI_AGAIN: 'that the name of the host could not be resolved',
  EHOSTUNREACH: 'no route to the host',
  ENETUNREACH: 'no route to the host',
  CERT_HAS_EXPIRED: 'a certificate that has expired',
  ERR_TLS_CERT_ALTNAME_INVALID: 'a certificate for another host',
  ERR_SSL_WRONG_VERSION_NUMBER: 'a port without TLS',
};

/**
 * Says why a connection has failed, for the words after "found". It uses only the code of the
 * error, as messages may quote what the other side has sent. Null if there is no code.
 */
export function networkReason(error: unknown): string | null {
  const { code, cause } = (error ?? {}) as NodeJS.ErrnoException;
  if (typeof code !== 'string') return cause === undefined ? null : networkReason(cause);
  if (/UNABLE_TO_(?:VERIFY|GET_ISSUER)|SELF_SIGNED/.test(code))
    return 'a certificate that this node does not trust; set NODE_EXTRA_CA_CERTS to the file of the authority that has signed it';
  if (code === 'EPROTO') return 'that the TLS handshake has failed; does the port speak TLS?';
  return REASONS[code] ?? `the error ${code}`;
}
