import { PassThrough, Readable } from 'node:stream';
import { run } from '../../src/cli/program.ts';

export interface Ran {
  readonly code: number;
  readonly out: string;
  /** The same as it came. */
  readonly bytes: Buffer;
  readonly err: string;
}

function collected(stream: PassThrough): () => Buffer {
  const chunks: Buffer[] = [];
  stream.on('data', (chunk: Buffer) => chunks.push(chunk));
  return () => Buffer.concat(chunks);
}

/** One command line in this process. */
export async function runCli(
  commandLine: readonly string[],
  input: string | Uint8Array = '',
  environment: Readonly<Record<string, string>> = {},
  stdout = new PassThrough(),
): Promise<Ran> {
  const stderr = new PassThrough();
  const [out, err] = [collected(stdout), collected(stderr)];
  const code = await run(commandLine, {
    stdout,
    stderr,
    stdin: Readable.from([Buffer.from(input)]),
    environment: { NO_COLOR: '1', ...environment },
  });
  await new Promise((resolve) => setImmediate(resolve));
  return { code, out: out().toString('utf8'), bytes: out(), err: err().toString('utf8') };
}
