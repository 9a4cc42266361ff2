import { isDeepStrictEqual } from 'node:util';
import { CairnError } from '../../base/errors.ts';
import { succeedsWithin } from '../../ports/backoff.ts';
import type { TargetSettings } from '../../ports/backup-target.ts';
import type { Clock } from '../../ports/clock.ts';
import { AwsProfile, type Environment } from './aws-profile.ts';
import { DEFAULT_REGION, wrongTarget } from './s3-address.ts';
import { SILENT_LOGGER } from '../../base/logger.ts';

export interface S3Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string | undefined;
}

/** Both calls reject with `unavailable`. */
export interface CredentialSource {
  /** Resolves with the credentials for the next request. */
  current(): Promise<S3Credentials>;
  /** Called after the store has refused `used`. Resolves with whether there are new credentials. */
  renew(used: S3Credentials): Promise<boolean>;
}

type Provider = () => Promise<S3Credentials>;

const ANSWER_MS = 30_000;
/** A store that refuses everything must not cause a request for credentials each time. */
const RENEWAL_PAUSE_MS = 10_000;

/**
 * The credentials of a backup target: keys from its settings, the variables or `~/.aws`, or else
 * what AWS's providers find. These know roles, single sign-on, `credential_process`, containers and
 * EC2, and renew credentials before they expire. They are loaded when the first request needs them,
 * and read their own variables from `process.env`.
 */
export class AwsCredentials implements CredentialSource {
  readonly #settings: TargetSettings;
  readonly #environment: Environment;
  readonly #clock: Clock;
  #keys: S3Credentials | null;
  #provider: Promise<Provider> | null = null;
  #hasProvided = false;
  #renewal: Promise<void> = Promise.resolve();
  #renewedMs = -Infinity;

  /** Throws `configuration`. */
  constructor(settings: TargetSettings, environment: Environment, clock: Clock) {
    this.#settings = settings;
    this.#environment = environment;
    this.#clock = clock;
    this.#keys = keysOf(settings, new AwsProfile(environment, settings));
  }

  async current(): Promise<S3Credentials> {
    if (this.#keys !== null) return this.#keys;
    try {
      return await this.#ask((this.#provider ??= this.#newProvider()));
    } catch (error) {
      // The operator may have corrected the profile, or put keys there.
      if (!this.#hasProvided) this.#provider = null;
      this.#readKeys();
      if (this.#keys === null) throw error;
      return this.#keys;
    }
  }

  async renew(used: S3Credentials): Promise<boolean> {
    this.#readKeys();
    if (this.#keys === null) {
      const nowMs = this.#clock.monotonicMs();
      if (nowMs - this.#renewedMs >= RENEWAL_PAUSE_MS) [this.#renewedMs, this.#renewal] = [nowMs, this.#startAnew()];
      await this.#renewal;
    }
    return !isDeepStrictEqual(await this.current(), used);
  }

  /** A provider keeps credentials until they expire, even if they were revoked. */
  async #startAnew(): Promise<void> {
    const provider = this.#newProvider();
    await this.#ask(provider);
    this.#provider = provider;
  }

  /** Tools renew the keys in `~/.aws`. */
  #readKeys(): void {
    try {
      this.#keys = keysOf(this.#settings, new AwsProfile(this.#environment, this.#settings));
    } catch (error) {
      // A tool may be writing the file right now.
      if (!(error instanceof CairnError)) throw error;
    }
  }

  async #newProvider(): Promise<Provider> {
    const { name, credentialsFile, configFile, region } = new AwsProfile(this.#environment);
    // The SDK's warning concerns future versions of the package, which the user does not choose.
    process.env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED ??= 'true';
    const { defaultProvider } = await import('@aws-sdk/credential-provider-node');
    return defaultProvider({
      profile: name,
      filepath: credentialsFile,
      configFilepath: configFile,
      ignoreCache: true,
      // The providers would print between the lines of the node's log. Their errors are also thrown.
      logger: SILENT_LOGGER,
      parentClientConfig: { region: this.#settings.region || region || DEFAULT_REGION },
    });
  }

  async #ask(provider: Promise<Provider>): Promise<S3Credentials> {
    let reason = `no answer within ${ANSWER_MS / 1000} s`;
    const answer = provider.then((provide) => provide());
    answer.catch((error: Error) => (reason = error.message));
    if (await succeedsWithin(this.#clock, answer, ANSWER_MS)) {
      const { accessKeyId, secretAccessKey, sessionToken } = await answer;
      this.#hasProvided = true;
      return { accessKeyId, secretAccessKey, sessionToken };
    }
    const profile = JSON.stringify(this.#environment.AWS_PROFILE || 'default');
    const remedy =
      `Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, configure the profile ${profile} in ~/.aws, ` +
      'or give this machine an IAM role';
    throw new CairnError('unavailable', `cannot get credentials for S3 (${reason}). ${remedy}`, {
      extra: { mayPass: this.#hasProvided, lacksCredentials: !this.#hasProvided },
    });
  }
}

/**
 * Null if there is no key id. A secret and a token belong to the key id of their source, or to any
 * if it has none.
 */
function keysOf(settings: TargetSettings, profile: AwsProfile): S3Credentials | null {
  const [variables, files] = profile.keys;
  const sources = [settings, variables, files];
  const accessKeyId = first(profile.hasRole ? [settings, variables] : sources, 'accessKeyId');
  if (accessKeyId === undefined) {
    if (!settings.secretAccessKey) return null;
    throw wrongTarget('an access key id beside the secret access key', 'no access key id');
  }
  const matching = sources.filter((source) => !source.accessKeyId || source.accessKeyId === accessKeyId);
  const secretAccessKey = first(matching, 'secretAccessKey');
  if (secretAccessKey !== undefined)
    return { accessKeyId, secretAccessKey, sessionToken: first(matching, 'sessionToken') };
  const where = 'in the options, in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or in ~/.aws/credentials';
  throw wrongTarget(
    `an access key id and its secret access key, ${where}`,
    'no secret access key for the access key id',
  );
}

function first(sources: readonly TargetSettings[], name: keyof S3Credentials): string | undefined {
  return sources.map((source) => source[name]).find((value) => value !== undefined && value !== '');
}
