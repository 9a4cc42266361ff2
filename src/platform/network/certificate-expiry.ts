// A TLS handshake fails as soon as any certificate in its chain has expired, and a CA may expire long before the
// certificates that it has signed. A node therefore tracks every certificate in its files, not only its own.

import { X509Certificate } from 'node:crypto';
import type { Logger } from '../../base/logger.ts';
import type { Clock, Timer } from '../../ports/clock.ts';

const PEM_CERTIFICATE = /-----BEGIN (?:TRUSTED )?CERTIFICATE-----[^-]+-----END (?:TRUSTED )?CERTIFICATE-----/g;
const CHECK_INTERVAL_MS = 60_000;
const DAY_MS = 24 * 3_600_000;
/** A node warns once a day from this long before a certificate expires. */
const WARNING_MS = 30 * DAY_MS;

export interface Expiry {
  readonly file: string;
  readonly subject: string;
  readonly expiresAtMs: number;
  /** How the warning names the certificate. */
  readonly what: string;
  readonly remedy: string;
}

/** Skips damaged certificates, which TLS does not trust either. */
export function certificatesIn(pem: string): X509Certificate[] {
  return (pem.match(PEM_CERTIFICATE) ?? []).flatMap((text) => {
    try {
      return [new X509Certificate(text)];
    } catch {
      return [];
    }
  });
}

export function certificateExpiry(certificate: X509Certificate, file: string, what: string, remedy: string): Expiry {
  return { file, subject: certificate.subject, expiresAtMs: endOf(certificate), what, remedy };
}

/**
 * Returns the expiries of the CAs in a file. Bundles often keep CAs that no longer matter, so two kinds are left out: a
 * CA that was reissued with the same key, and an expired CA beside a valid CA, unless `chain` depends on the expired CA.
 */
export function authorityExpiries(
  all: readonly X509Certificate[],
  file: string,
  chain: readonly X509Certificate[] = [],
): Expiry[] {
  const isValid = (ca: X509Certificate): boolean => endOf(ca) > Date.now();
  const isReissued = (ca: X509Certificate): boolean =>
    all.some(
      (other) => other.subject === ca.subject && endOf(other) > endOf(ca) && other.publicKey.equals(ca.publicKey),
    );
  const current = all.filter((ca) => !isReissued(ca));
  // The loop also visits the issuers that it adds.
  const needed = new Set(chain);
  for (const signed of needed) {
    for (const ca of current) if (signed.checkIssued(ca) && signed.verify(ca.publicKey)) needed.add(ca);
  }
  const remedy = 'replace it, or remove it from the file if it is no longer used (docs/operate/tls.md)';
  return current
    .filter((ca) => isValid(ca) || needed.has(ca) || !current.some(isValid))
    .map((ca) => certificateExpiry(ca, file, 'a CA certificate', remedy));
}

function endOf(certificate: X509Certificate): number {
  return Date.parse(certificate.validTo);
}

export interface ExpirySource {
  readonly expiries: readonly Expiry[];
  /** Reads the files again, if the source does not watch them itself. Never rejects. */
  refresh?(): Promise<void>;
}

/** Logs a daily warning for each certificate that expires soon, or has expired. */
export class ExpiryMonitor {
  readonly #sources: readonly ExpirySource[];
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #warnedAtMs = new Map<string, number>();
  #timer: Timer | null = null;
  #isClosed = false;

  constructor(sources: readonly ExpirySource[], clock: Clock, logger: Logger) {
    this.#sources = sources;
    this.#clock = clock;
    this.#logger = logger;
    if (sources.length > 0) void this.#check();
  }

  /** When the first certificate expires, or 0 without certificates. */
  get firstExpiryMs(): number {
    const times = this.#sources.flatMap(({ expiries }) => expiries.map(({ expiresAtMs }) => expiresAtMs));
    return times.length === 0 ? 0 : Math.min(...times);
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  async #check(): Promise<void> {
    for (const source of this.#sources) {
      await source.refresh?.();
      for (const expiry of source.expiries) this.#warnIfDue(expiry);
    }
    if (!this.#isClosed) this.#timer = this.#clock.setTimer(CHECK_INTERVAL_MS, () => void this.#check());
  }

  #warnIfDue({ file, subject, expiresAtMs, what, remedy }: Expiry): void {
    const nowMs = this.#clock.wallMs();
    const key = `${file} ${subject}`;
    if (expiresAtMs - nowMs > WARNING_MS || nowMs - (this.#warnedAtMs.get(key) ?? -Infinity) < DAY_MS) return;
    this.#warnedAtMs.set(key, nowMs);
    const state = expiresAtMs > nowMs ? 'expires soon' : 'has expired';
    this.#logger.warn({ file, subject, expiresAt: new Date(expiresAtMs).toISOString() }, `${what} ${state}; ${remedy}`);
  }
}
