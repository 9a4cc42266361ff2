import { signal } from '@preact/signals';
import { shellWord } from '../../encoding/text/shell-word.ts';
import { query } from '../../client/management/calls.ts';
import { isUnwritableType } from '../api/json-body.ts';
import { keyPath, type RangeOptions } from '../api/keys.ts';
import { requestJson } from '../api/request.ts';
import { compact } from '../json/text.ts';
import { session } from '../state/session.ts';
import type { Language } from '../state/settings.ts';

/** One action as code in each language. */
export type Snippets = Readonly<Record<Language, string>>;

/** The code reads a longer value from a file. */
const LONGEST_VALUE = 2_000;
/** The largest page of the HTTP API, whose default is 100. */
const LARGEST_PAGE = 10_000;

export function getSnippets(key: string, at: number | undefined): Snippets {
  return {
    curl: curl('GET', keyPath(key) + query({ at })),
    typescript: typescript(
      `const found = await cairn.get(${literal(key)}${at === undefined ? '' : `, { at: ${at} }`});`,
    ),
    cli: cli(`get ${keyWord(key)}${atFlag(at)}`),
  };
}

/** `value`: JSON. `ifRevision` 0: only if there is no such key. */
export function putSnippets(key: string, value: string, ifRevision: number, ttlSeconds: number | null): Snippets {
  const json = compact(value);
  const isLong = json.length > LONGEST_VALUE;
  const put = curl('PUT', keyPath(key));
  const [header, condition, flag] =
    ifRevision === 0
      ? [`'If-None-Match: *'`, 'ifAbsent: true', '--if-absent']
      : [`'If-Match: "${ifRevision}"'`, `ifRevision: ${ifRevision}`, `--if-revision ${ifRevision}`];
  const options = ttlSeconds === null ? condition : `${condition}, ttlSeconds: ${ttlSeconds}`;
  return {
    curl: isLong
      ? `${bodyAround('cat value.json', ttlSeconds)} \\\n  | ${put} -H ${header} --data-binary @-`
      : `${put} -H ${header} \\\n  -d ${shellWord(`{"value": ${json}${ttlMember(ttlSeconds)}}`)}`,
    typescript: isLong
      ? typescript(
          putRaw(key, `await readFile('value.json')`, options),
          `import { readFile } from 'node:fs/promises';\n`,
        )
      : typescript(
          // JavaScript would write some numbers with other digits.
          JSON.stringify(JSON.parse(json)) === json
            ? `await cairn.put(${literal(key)}, ${json}, { ${options} });`
            : putRaw(key, `Buffer.from(${literal(json)})`, options),
        ),
    cli: cli(
      `put ${keyWord(key)} ${isLong ? '--file value.json' : shellWord(json)} ${flag}${ttlSeconds === null ? '' : ` --ttl ${ttlSeconds}`}`,
    ),
  };
}

function putRaw(key: string, bytes: string, options: string): string {
  return `await cairn.putRaw(${literal(key)}, ${bytes}, { contentType: 'application/json', ${options} });`;
}

/** The body of a PUT, with the JSON that a command prints. `jq` would round its numbers. */
function bodyAround(command: string, ttlSeconds: number | null): string {
  return `{ printf '{"value":'; ${command}; printf '${ttlMember(ttlSeconds)}}'; }`;
}

function ttlMember(ttlSeconds: number | null): string {
  return ttlSeconds === null ? '' : `,"ttl":${ttlSeconds}`;
}

export function expirySnippets(key: string, ttlSeconds: number): Snippets {
  return {
    curl: `${curl('PATCH', keyPath(key) + query({ ttl: ttlSeconds }))} \\\n  -H 'Content-Type: application/json-patch+json' -d '[]'`,
    typescript: typescript(`await cairn.touch(${literal(key)}, { ttlSeconds: ${ttlSeconds} });`),
    cli: cli(`touch ${keyWord(key)} --ttl ${ttlSeconds}`),
  };
}

export function deleteSnippets(key: string): Snippets {
  return {
    curl: curl('DELETE', keyPath(key)),
    typescript: typescript(`await cairn.delete(${literal(key)});`),
    cli: cli(`del ${keyWord(key)}`),
  };
}

/** `contentType`: '' for JSON. */
export function restoreSnippets(key: string, at: number, contentType: string, ttlSeconds: number | null): Snippets {
  const read = `curl -sSf ${authorization()}${shellWord(`${location.origin}${keyPath(key)}?raw=true&at=${at}`)}`;
  const put = curl('PUT', keyPath(key) + query({ ttl: contentType === '' ? null : ttlSeconds }));
  const expiry = ttlSeconds === null ? '' : `, ttlSeconds: ${ttlSeconds}`;
  const command = cli(`restore ${keyWord(key)} --at ${at}`);
  const headers = `-H ${shellWord(`Content-Type: ${contentType}`)} -H 'Prefer: handling=lenient'`;
  const rawCurl = isUnwritableType(contentType)
    ? `# Over HTTP, a node would parse bytes of this type as JSON.\n${command}`
    : `${read} -o value \\\n  && ${put} ${headers} --data-binary @value`;
  return {
    curl: contentType === '' ? `${bodyAround(read, ttlSeconds)} \\\n  | ${put} --data-binary @-` : rawCurl,
    typescript: typescript(
      `const then = await cairn.getRaw(${literal(key)}, { at: ${at} });\nif (then !== null) await cairn.putRaw(${literal(key)}, then.bytes, { contentType: then.contentType${expiry} });`,
    ),
    cli: command,
  };
}

export function historySnippets(key: string): Snippets {
  return {
    curl: curl('GET', keyPath(key) + query({ versions: true, limit: LARGEST_PAGE })),
    typescript: typescript(`for await (const version of cairn.versions(${literal(key)})) console.log(version);`),
    cli: cli(`log ${keyWord(key)}`),
  };
}

export function rangeSnippets({ prefix, at }: Pick<RangeOptions, 'prefix' | 'at'>): Snippets {
  const moment = at === undefined ? '' : `, at: ${at}`;
  return {
    curl: curlAllKeys(prefix, at),
    typescript: typescript(
      `for await (const { key, value } of cairn.range({ prefix: ${literal(prefix)}${moment} })) console.log(key, value);`,
    ),
    cli: cliWithPrefix(`range${atFlag(at)}`, prefix),
  };
}

/** Without the header the answer is one page of 100 keys. */
function curlAllKeys(prefix: string, at: number | undefined): string {
  return `${curl('GET', `/api/v1/kv/range${query({ prefix, at })}`)} \\\n  -H 'Accept: application/x-ndjson'`;
}

export function exportSnippets(prefix: string, at: number | undefined, file: string): Snippets {
  const path = `/api/v1/kv/range${query({ prefix, at, download: true })}`;
  const headers = hasUser() ? ', {\n  headers: { Authorization: `Bearer ${process.env.CAIRN_TOKEN}` },\n}' : '';
  return {
    curl: `${curlAllKeys(prefix, at)} --fail -o ${shellWord(file)}`,
    typescript: [
      `import { writeFile } from 'node:fs/promises';\n`,
      `const response = await fetch(${literal(location.origin + path)}${headers});`,
      'if (!response.ok || response.body === null) throw new Error(await response.text());',
      `await writeFile(${literal(file)}, response.body);`,
    ].join('\n'),
    cli: cliWithPrefix(`export${atFlag(at)} --output ${shellWord(file)}`, prefix),
  };
}

export function countSnippets(prefix: string, at: number | undefined): Snippets {
  const moment = at === undefined ? '' : `, at: ${at}`;
  return {
    curl: curl('GET', `/api/v1/kv/range${query({ prefix, at, count: true })}`),
    typescript: typescript(`const { count } = await cairn.count({ prefix: ${literal(prefix)}${moment} });`),
    cli: cliWithPrefix(`count${atFlag(at)}`, prefix),
  };
}

export function deletePrefixSnippets(prefix: string): Snippets {
  return {
    curl: [
      '# A call deletes about 10,000 keys. Its answer has a cursor while more are left.',
      `while answer=$(${curl('POST', '/api/v1/kv/range/delete')} -sS --retry 5 \\\n  -d ${shellWord(JSON.stringify({ prefix }))})`,
      `do echo "$answer"; echo "$answer" | grep -q '"cursor":' || break; done`,
    ].join('\n'),
    typescript: typescript(`await cairn.deleteRange({ prefix: ${literal(prefix)} });`),
    cli: cli(prefix === '' ? 'del --all' : `del --prefix ${shellWord(prefix)}`),
  };
}

export function watchSnippets(target: { readonly key: string } | { readonly prefix: string }): Snippets {
  const [name, text] = 'key' in target ? (['key', target.key] as const) : (['prefix', target.prefix] as const);
  return {
    curl: `curl -N ${authorization()}${shellWord(`${location.origin}/api/v1/watch${query({ [name]: text })}`)}`,
    typescript: typescript(`for await (const event of cairn.watch({ ${name}: ${literal(text)} })) console.log(event);`),
    cli: name === 'key' ? cli(`watch --key ${shellWord(text)}`) : cliWithPrefix('watch', text),
  };
}

export function curl(method: string, path: string): string {
  return `curl ${authorization()}${method === 'GET' ? '' : `-X ${method} `}${shellWord(location.origin + path)}`;
}

/** Commands and programs take the token from CAIRN_TOKEN, which `cairn auth login` prints. */
function authorization(): string {
  return hasUser() ? '-H "Authorization: Bearer $CAIRN_TOKEN" ' : '';
}

export function hasUser(): boolean {
  return (session.peek()?.user ?? null) !== null;
}

export function typescript(line: string, imports = ''): string {
  const options = [
    `endpoints: ['${clientAddress()}']`,
    ...(location.protocol === 'https:' ? ['tls: true'] : []),
    ...(hasUser() ? ['token: process.env.CAIRN_TOKEN'] : []),
  ];
  return `${imports}import { CairnClient } from 'cairn-kv/client';\n\nconst cairn = new CairnClient({ ${options.join(', ')} });\n${line}\nawait cairn.close();`;
}

/** Without the URL, a variable or the current context would send the command to another cluster. */
export function cli(command: string): string {
  return `cairn ${command} --url ${shellWord(location.origin)}`;
}

/** A prefix like `-a` must not become an option. */
function cliWithPrefix(command: string, prefix: string): string {
  return prefix.startsWith('-')
    ? `${cli(command)} -- ${shellWord(prefix)}`
    : cli(command.replace(/^\w+/, (name) => `${name} ${shellWord(prefix)}`));
}

function atFlag(at: number | undefined): string {
  return at === undefined ? '' : ` --at ${at}`;
}

export function literal(text: string): string {
  return `'${JSON.stringify(text).slice(1, -1).replaceAll('\\"', '"').replaceAll("'", "\\'")}'`;
}

/** A key as an argument of `cairn`. One like `--all` must not become an option. */
export function keyWord(key: string): string {
  if (!key.startsWith('-')) return shellWord(key);
  return `--key-base64 ${btoa(String.fromCharCode(...new TextEncoder().encode(key)))}`;
}

/** The default client port, until the node has reported its own. */
const clientPort = signal(9090);

requestJson<{ ports: { client?: number } }>('GET', '/api/v1/ports').then(
  ({ ports }) => (clientPort.value = ports.client ?? clientPort.peek()),
  () => {
    // The views say what is wrong.
  },
);

/** Where the TypeScript client finds the node of this page. */
function clientAddress(): string {
  return `${location.hostname}:${clientPort.value}`;
}
