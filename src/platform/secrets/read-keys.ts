/**
 * Reads the keys for encryption at rest from a file, a pipe or a command. Nothing here writes, and
 * no error or warning has a key. Errors have the code `configuration`.
 */
import { createReadStream, fstatSync, readdirSync, realpathSync, statSync, type BigIntStats } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { CairnError } from '../../base/errors.ts';
import { parseKeys, type KeyList } from '../../encoding/codec/encryption-keys.ts';
import { runKeyCommand } from './key-command.ts';
import { syncIfPossible } from '../disk/user-files.ts';
import { decodeAsciiFormat, NotTextError } from '../disk/user-text.ts';

export const MAX_KEY_TEXT_BYTES = 64 * 1024;
export const KEY_COMMAND_TIMEOUT_MS = 30_000;

/** An empty text counts as absent. */
export interface KeySource {
  readonly file?: string | undefined;
  readonly command?: string | undefined;
}

/** How errors name the two options. */
export type KeyFlags = Readonly<Record<keyof KeySource, string>>;

export interface NodeKeyOptions {
  readonly encryptionKeyFile: string;
  readonly encryptionKeyCommand: string;
  readonly dataDir: string;
}

type Warn = (text: string) => void;

const NODE_FLAGS: KeyFlags = { file: '--encryption-key-file', command: '--encryption-key-command' };
/** Also a key that lacks a few characters, but not a file with the name cairn-key-2027. */
const KEY_IN_PATH = /cairn-key-[\w-]{32}/;
const OTHERS_MAY_READ = 0o004;
const READ_PROBLEMS: Readonly<Record<string, string>> = {
  ENOENT: 'no such file',
  EISDIR: 'it is a directory',
  EACCES: 'this user has no permission to read it; give the file to this user with chown',
};

/** The keys of a node. Undefined if neither option is given. */
export async function readNodeKeys(options: NodeKeyOptions, warn: Warn): Promise<KeyList | undefined> {
  const { encryptionKeyFile: file, encryptionKeyCommand: command, dataDir } = options;
  if (file !== '' && isInside(file, dataDir)) {
    const problem = `the key file must be outside the data directory ${dataDir}`;
    throw refusal(
      NODE_FLAGS.file,
      `${problem}: whoever has a copy of the data would have its keys. Move the file, and give its new path`,
    );
  }
  const keys = await readKeys({ file, command }, NODE_FLAGS, warn);
  if (file !== '') syncKeyFile(file, warn);
  return keys;
}

/** A shell does not sync the output of `cairn key new`. A power failure must not keep the data and lose its key. */
function syncKeyFile(file: string, warn: Warn): void {
  if (statOf(file)?.isFile() !== true) return;
  try {
    syncIfPossible(file);
    syncIfPossible(dirname(realPathOf(file)));
  } catch (error) {
    warn(`${NODE_FLAGS.file} ${file}: cannot sync the key file, so keep a copy elsewhere: ${(error as Error).message}`);
  }
}

/** Undefined if `source` names neither a file nor a command. */
export async function readKeys(
  { file, command }: KeySource,
  flags: KeyFlags,
  warn: Warn,
): Promise<KeyList | undefined> {
  if (file && command) throw refusal(`${flags.file} and ${flags.command}`, 'set only one of them');
  if (file) return await readKeyFile(file, flags.file, warn);
  if (!command) return undefined;
  const limits = { timeoutMs: KEY_COMMAND_TIMEOUT_MS, maxBytes: MAX_KEY_TEXT_BYTES };
  return keysOf(await runKeyCommand(command, flags.command, limits), `the output of ${flags.command}`);
}

export async function readKeyFile(path: string, flag: string, warn: Warn): Promise<KeyList> {
  if (KEY_IN_PATH.test(path))
    throw refusal(flag, 'expected the path of a file, found a key; write the key into a file');
  const source = `${flag} ${path}`;
  const { bytes, isPublic } = await readLimited(path).catch((error: NodeJS.ErrnoException) => {
    throw refusal(source, `cannot read the key file: ${READ_PROBLEMS[error.code ?? ''] ?? error.message}`);
  });
  if (bytes === null) throw refusal(source, `the key file has more than ${MAX_KEY_TEXT_BYTES} bytes`);
  const list = keysOf(bytes, source);
  if (isPublic && list.keys.length > 0)
    warn(`${source}: all users can read this file; give it to this user with chown, and restrict it with chmod 600`);
  return list;
}

/** `bytes` is null if the file is too long. A pipe has no size, so its bytes are counted. */
async function readLimited(path: string): Promise<{ bytes: Buffer | null; isPublic: boolean }> {
  // Opening an inherited descriptor by its path fails for a socket, and for a pipe of another user.
  const named = path === '/dev/stdin' ? '0' : /^\/dev\/fd\/(\d+)$/.exec(path)?.[1];
  const fd = named === undefined ? undefined : Number(named);
  // `bigint` keeps the result away from the module loader: see `readUserBytes`.
  const stats = fd === undefined ? statSync(path, { bigint: true }) : fstatSync(fd, { bigint: true });
  const isPublic = stats.isFile() && (Number(stats.mode) & OTHERS_MAY_READ) !== 0;
  const stream = fd === 0 ? process.stdin : createReadStream(path, { fd, autoClose: fd === undefined });
  let bytes = Buffer.alloc(0);
  for await (const chunk of stream as AsyncIterable<Buffer>) {
    bytes = Buffer.concat([bytes, chunk]);
    if (bytes.length > MAX_KEY_TEXT_BYTES) return { bytes: null, isPublic };
  }
  return { bytes, isPublic };
}

function keysOf(bytes: Buffer, source: string): KeyList {
  try {
    return parseKeys(decodeAsciiFormat(bytes, source), source);
  } catch (error) {
    throw error instanceof NotTextError ? new CairnError('configuration', error.message) : error;
  }
}

/**
 * Whether the file, or a link that names it, is below the directory. Inodes are compared, because
 * links, bind mounts and the case of letters give one directory several paths.
 */
function isInside(file: string, directory: string): boolean {
  const [top, own] = [statOf(directory), statOf(file)];
  if (top === null || own === null) return false;
  const absolute = resolve(file);
  const paths = [absolute, realPathOf(file), join(realPathOf(dirname(absolute)), basename(absolute))];
  if (paths.flatMap(parentsOf).some((parent) => isSame(statOf(parent), top))) return true;
  const mayHaveHardLink = own.isFile() && own.nlink > 1n && own.dev === top.dev;
  return mayHaveHardLink && holds(directory, own);
}

function holds(directory: string, file: BigIntStats): boolean {
  const entries = unlessFailing(() => readdirSync(directory, { withFileTypes: true })) ?? [];
  return entries.some((entry) => {
    const path = join(directory, entry.name);
    return entry.isDirectory() ? holds(path, file) : entry.isFile() && isSame(statOf(path), file);
  });
}

function parentsOf(path: string): string[] {
  const parent = dirname(path);
  return parent === path ? [] : [parent, ...parentsOf(parent)];
}

function isSame(a: BigIntStats | null, b: BigIntStats): boolean {
  return a?.dev === b.dev && a.ino === b.ino;
}

function statOf(path: string): BigIntStats | null {
  return unlessFailing(() => statSync(path, { bigint: true }));
}

/** A pipe has no real path. */
function realPathOf(path: string): string {
  return unlessFailing(() => realpathSync.native(path)) ?? resolve(path);
}

/** Reading the file, or opening the data directory, reports such a failure with its cause. */
function unlessFailing<T>(look: () => T): T | null {
  try {
    return look();
  } catch {
    return null;
  }
}

function refusal(source: string, problem: string): CairnError {
  return new CairnError('configuration', `${source}: ${problem}`);
}
