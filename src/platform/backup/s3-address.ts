import { isIP } from 'node:net';
import { CairnError } from '../../base/errors.ts';
import type { TargetSettings } from '../../ports/backup-target.ts';
import type { AwsProfile } from './aws-profile.ts';

/** Where a store is. */
export type S3Location = Pick<TargetSettings, 'endpoint' | 'region' | 'addressing'>;

export const DEFAULT_REGION = 'us-east-1';

/** What `given` lacks comes from the profile and its variables. Throws `configuration`. */
export function locate(given: S3Location, profile: AwsProfile): S3Location {
  const endpoint = given.endpoint || profile.endpoint();
  if (endpoint !== undefined) checkEndpoint(endpoint);
  // The addressing style of a profile applies only to the profile's own endpoint.
  const usesProfile = !given.endpoint && (endpoint === undefined || !hasIpAddress(endpoint));
  const addressing = given.addressing || (usesProfile ? profile.addressing : undefined);
  if (addressing !== undefined && addressing !== 'path' && addressing !== 'virtual') {
    throw wrongTarget('the addressing style path or virtual', JSON.stringify(addressing));
  }
  return { endpoint, region: given.region || profile.region, addressing };
}

/** Returns Amazon's endpoint if the location names none. */
export function endpointOf({ endpoint, region = DEFAULT_REGION }: S3Location): string {
  return endpoint?.replace(/\/+$/, '') ?? `https://s3.${region}.amazonaws.com${region.startsWith('cn-') ? '.cn' : ''}`;
}

/** The URL below which the keys of the bucket are. Throws `configuration`. */
export function bucketUrl(bucket: string, location: S3Location): string {
  const endpoint = endpointOf(location);
  // A certificate for `*.s3.region.amazonaws.com` does not cover a bucket with dots.
  const usual = location.endpoint === undefined && !bucket.includes('.') ? 'virtual' : 'path';
  if ((location.addressing ?? usual) === 'path') return `${endpoint}/${bucket}`;
  if (hasIpAddress(endpoint))
    throw wrongTarget('an endpoint with a host name for virtual addressing', quotedAddress(endpoint));
  const { protocol, host, pathname } = new URL(endpoint);
  return `${protocol}//${bucket}.${host}${pathname.replace(/\/$/, '')}`;
}

function hasIpAddress(endpoint: string): boolean {
  const { hostname } = new URL(endpoint);
  return hostname.startsWith('[') || isIP(hostname) !== 0;
}

function checkEndpoint(endpoint: string): void {
  const url = URL.canParse(endpoint) ? new URL(endpoint) : null;
  const isPlain = url !== null && url.username === '' && url.password === '' && url.search === '' && url.hash === '';
  if (isPlain && /^https?:$/.test(url.protocol)) return;
  throw wrongTarget(
    'an endpoint such as https://minio.example:9000, without credentials and options',
    quotedAddress(endpoint),
  );
}

/** Quotes an address for a message, and hides the credentials that may stand before an @. */
export function quotedAddress(address: string): string {
  return JSON.stringify(address.replace(/^([a-z0-9+.-]*:?\/*).*@/i, '$1(hidden)@'));
}

export function wrongTarget(expected: string, found: string): CairnError {
  return new CairnError('configuration', `backup target: expected ${expected}, found ${found}`);
}
