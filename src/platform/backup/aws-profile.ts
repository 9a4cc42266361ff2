import os from 'node:os';
import path from 'node:path';
import { CairnError } from '../../base/errors.ts';
import type { TargetSettings } from '../../ports/backup-target.ts';
import { decodeAsciiFormat, readUserBytes } from '../disk/user-text.ts';

export type Environment = Readonly<Record<string, string | undefined>>;

const BASIC_SETTING = /^(?:aws_\w+|region|endpoint_url)\s*=/;
/** Matches an INI comment. A value that begins with `#` or `;`, as a secret may, is not a comment. */
const COMMENT = /^\s*[#;].*|(?<=[^\s=])\s+[#;].*/;

/** A setting that is indented below another one has both names: `s3.endpoint_url`. */
type Section = ReadonlyMap<string, string>;

/**
 * The profile of AWS's tools that the environment names: its sections in `~/.aws/credentials` and
 * `~/.aws/config`.
 */
export class AwsProfile {
  readonly name: string;
  readonly credentialsFile: string;
  readonly configFile: string;
  readonly #environment: Environment;
  readonly #credentials: Section;
  readonly #config: Section;
  readonly #configText: string;
  readonly #isBasic: boolean;

  /** Reads the files. Throws `configuration` if one is there and can't be read. */
  constructor(environment: Environment, { hasBasicProfile = false }: TargetSettings = {}) {
    const home = environment.HOME || os.homedir();
    const fileOf = (named: string | undefined, name: string): string =>
      named ? named.replace(/^~(?=\/)/, () => home) : path.join(home, '.aws', name);
    const read = (file: string): string => (hasBasicProfile ? basicLines(readText(file)) : readText(file));
    this.#environment = environment;
    this.#isBasic = hasBasicProfile;
    this.name = environment.AWS_PROFILE || 'default';
    this.credentialsFile = fileOf(environment.AWS_SHARED_CREDENTIALS_FILE, 'credentials');
    this.configFile = fileOf(environment.AWS_CONFIG_FILE, 'config');
    this.#credentials = parseSection(read(this.credentialsFile), [this.name]);
    this.#configText = read(this.configFile);
    const titles = this.name === 'default' ? ['default', 'profile default'] : [`profile ${this.name}`];
    this.#config = parseSection(this.#configText, titles);
  }

  /**
   * Looks in the same order as AWS's tools. Throws `configuration` instead of falling back to
   * Amazon.
   */
  endpoint(): string | undefined {
    const { AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL, AWS_IGNORE_CONFIGURED_ENDPOINT_URLS } = this.#environment;
    if (this.#isBasic) return AWS_ENDPOINT_URL_S3 || AWS_ENDPOINT_URL || this.#config.get('endpoint_url');
    const ignores = AWS_IGNORE_CONFIGURED_ENDPOINT_URLS || this.#setting('ignore_configured_endpoint_urls');
    if (ignores?.toLowerCase() === 'true') return undefined;
    return (
      AWS_ENDPOINT_URL_S3 ||
      AWS_ENDPOINT_URL ||
      this.#services()?.get('s3.endpoint_url') ||
      this.#setting('endpoint_url') ||
      // A plugin of AWS's command line reads it here.
      this.#setting('s3.endpoint_url')
    );
  }

  get region(): string | undefined {
    return this.#environment.AWS_REGION || this.#environment.AWS_DEFAULT_REGION || this.#setting('region');
  }

  get addressing(): string | undefined {
    const style = this.#setting('s3.addressing_style');
    return style === 'auto' ? undefined : style;
  }

  /** The keys in the variables, then those in the files. */
  get keys(): readonly [TargetSettings, TargetSettings] {
    const { AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN } = this.#environment;
    const section = this.#credentials.has('aws_access_key_id') ? this.#credentials : this.#config;
    return [
      { accessKeyId: AWS_ACCESS_KEY_ID, secretAccessKey: AWS_SECRET_ACCESS_KEY, sessionToken: AWS_SESSION_TOKEN },
      {
        accessKeyId: section.get('aws_access_key_id'),
        secretAccessKey: section.get('aws_secret_access_key'),
        sessionToken: section.get('aws_session_token'),
      },
    ];
  }

  /** With a role, the keys in the files serve only to get the role's credentials. */
  get hasRole(): boolean {
    return this.#setting('role_arn') !== undefined;
  }

  #setting(name: string): string | undefined {
    return this.#config.get(name) ?? this.#credentials.get(name);
  }

  #services(): Section | null {
    const name = this.#setting('services');
    if (name === undefined) return null;
    const section = parseSection(this.#configText, [`services ${name}`]);
    if (section.size > 0) return section;
    const problem = `the profile "${this.name}" refers to the section [services ${name}]`;
    throw new CairnError('configuration', `${this.configFile}: ${problem}, which is missing or empty`);
  }
}

function readText(file: string): string {
  try {
    return decodeAsciiFormat(readUserBytes(file), file);
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT' || code === 'ENOTDIR') return '';
    throw new CairnError('configuration', `cannot read the S3 settings in ${file}: ${message}`);
  }
}

function basicLines(text: string): string {
  return text
    .split('\n')
    .filter((line) => line.startsWith('[') || BASIC_SETTING.test(line))
    .join('\n');
}

/** AWS's own parser is not used: it caches files, and would have to be loaded even for static keys. */
function parseSection(text: string, titles: readonly string[]): Section {
  const found = new Map<string, string>();
  let isWanted = false;
  let parent: { readonly name: string; readonly indent: number } | null = null;
  for (const line of text.split('\n').map((whole) => whole.replace(COMMENT, ''))) {
    const [, title] = /^\s*\[\s*(.*?)\s*\]/.exec(line) ?? [];
    if (title !== undefined) [isWanted, parent] = [titles.includes(title.replace(/\s+/, ' ')), null];
    const [, blanks = '', name, value = ''] = /^(\s*)(\w+)\s*=\s*(.*?)\s*$/.exec(line) ?? [];
    if (!isWanted || name === undefined) continue;
    if (parent !== null && blanks.length <= parent.indent) parent = null;
    if (value !== '') found.set(parent === null ? name : `${parent.name}.${name}`, value);
    else parent ??= { name, indent: blanks.length };
  }
  return found;
}
