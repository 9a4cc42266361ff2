import assert from 'node:assert/strict';
import fs from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, type TestContext } from 'node:test';
import {
  chromium,
  type Browser,
  type BrowserContext,
  type BrowserContextOptions,
  type ConsoleMessage,
  type Locator,
  type Page,
} from 'playwright-core';
import { missing, pathOf } from '../deploy/tool.ts';
import { Cluster, NODES } from '../integration/cluster-processes.ts';
import { afterwards, TIMEOUT_MS, temporaryDirectory, until } from '../integration/data-directory.ts';

/** What to say instead of a test, or false when there is a browser. */
export const NO_BROWSER = missing('chromium');

/** What the browser reports when an API call is refused, which a page may expect. */
const REFUSED_CALL = /^Failed to load resource: the server responded with a status of 4\d\d /;

export interface ConsolePageOptions {
  /** Default 1. They are called n1, n2 and n3, and the page comes from n1. */
  readonly nodes?: 1 | 3;
  /** The zone of each node. Only `openConsole` takes it. */
  readonly zones?: Readonly<Record<string, string>>;
  /** What the address has behind the host, for example `#/data?prefix=user:`. Default: nothing. */
  readonly view?: string;
  /** Such as `{ colorScheme: 'dark', viewport: { width: 390, height: 844 } }`. */
  readonly browser?: BrowserContextOptions;
  /** Variables of the nodes. Only `openConsole` takes them. */
  readonly environment?: Readonly<Record<string, string>>;
}

export interface ConsolePage {
  readonly page: Page;
  readonly cluster: Cluster;
  /** Of the page, without a slash at the end. */
  readonly origin: string;
  /**
   * What has gone wrong in the page: errors in its console, violations of its content security policy,
   * and requests to other hosts. The test fails at its end if there is something that `expected` does
   * not match.
   */
  readonly problems: readonly string[];
  /** For a test that makes trouble itself, such as `/ERR_CONNECTION/` when it stops a node. */
  readonly expected: RegExp[];
  /** What axe finds, in the state that the page is in now. */
  accessibilityFindings(): Promise<string[]>;
}

let browser: Promise<Browser> | null = null;
let sharedContext: Promise<BrowserContext> | null = null;
after(async () => (await browser)?.close());

const sharedClusters = new Map<number, Promise<Cluster>>();
const sharedCleanUps: (() => unknown)[] = [];
after(async () => {
  for (const cleanUp of sharedCleanUps.reverse()) await cleanUp();
});

async function startCluster(
  { nodes = 1, zones = {}, environment = {} }: Pick<ConsolePageOptions, 'nodes' | 'zones' | 'environment'>,
  directory: string,
  atEnd: (stop: () => unknown) => void,
): Promise<Cluster> {
  const names = NODES.slice(0, nodes);
  const cluster = await Cluster.start(directory, { members: names, requestTimeout: '5s', zones, environment });
  atEnd(() => cluster.stopAll());
  for (const name of names) {
    await until(`${name} is ready`, async () => (await cluster.manage(name, '/readyz')).status === 200);
  }
  // The page asks where the history begins, which a new cluster knows a moment after it is ready.
  const beforeBegin = '/api/v1/kv/range?prefix=a&at=2';
  await until('n1 knows the begin', async () => (await cluster.call('n1', 'GET', beforeBegin)).status === 410);
  return cluster;
}

async function emptySharedCluster(nodes: 1 | 3): Promise<Cluster> {
  if (!sharedClusters.has(nodes)) {
    const directory = fs.mkdtempSync(join(tmpdir(), 'cairn-console-'));
    sharedCleanUps.push(() => fs.rmSync(directory, { recursive: true, force: true, maxRetries: 3 }));
    sharedClusters.set(
      nodes,
      startCluster({ nodes }, directory, (stop) => sharedCleanUps.push(stop)),
    );
  }
  const cluster = await sharedClusters.get(nodes)!;
  await until('the keys of other tests are deleted', async () => {
    const { status, body } = await cluster.call('n1', 'POST', '/api/v1/kv/range/delete', '{"prefix":""}');
    return status === 200 && !body.includes('"cursor"');
  });
  return cluster;
}

/**
 * As `openConsole`, but the tests of a file use the same nodes, one test after the other. Each begins
 * without keys. The history stays, so a test that steps through it needs keys of its own. Not for tests
 * that stop nodes, or add users, schemas or backups.
 */
export async function openSharedConsole(t: TestContext, options: ConsolePageOptions = {}): Promise<ConsolePage> {
  return openPage(t, await emptySharedCluster(options.nodes ?? 1), options);
}

/** Starts nodes on a loopback address of their own, and opens the console in a browser. Both end with the test. */
export async function openConsole(t: TestContext, options: ConsolePageOptions = {}): Promise<ConsolePage> {
  const cluster = await startCluster(options, temporaryDirectory(t), (stop) => afterwards(t, stop));
  return openPage(t, cluster, options);
}

async function newContext(options?: BrowserContextOptions): Promise<BrowserContext> {
  browser ??= chromium.launch({ executablePath: pathOf('chromium'), chromiumSandbox: process.getuid?.() !== 0 });
  const context = await (await browser).newContext(options);
  context.setDefaultTimeout(TIMEOUT_MS);
  return context;
}

/**
 * A tab without cookies and stored settings. A new window costs Chromium a second of CPU time, so
 * tests without options of their own share one.
 */
async function newPage(t: TestContext, origin: string, options?: BrowserContextOptions): Promise<Page> {
  if (options !== undefined) {
    const context = await newContext(options);
    afterwards(t, () => context.close());
    return context.newPage();
  }
  // The empty tab keeps the window open.
  sharedContext ??= newContext().then(async (context) => (await context.newPage()).context());
  const context = await sharedContext;
  const page = await context.newPage();
  afterwards(t, () => page.close());
  await context.clearCookies();
  const session = await context.newCDPSession(page);
  await session.send('Storage.clearDataForOrigin', { origin, storageTypes: 'local_storage' });
  await session.detach();
  return page;
}

async function openPage(t: TestContext, cluster: Cluster, options: ConsolePageOptions): Promise<ConsolePage> {
  const origin = `http://${cluster.host}:${cluster.servers.get('n1')!.managementPort}`;
  return { ...(await openConsoleAt(t, origin, options)), cluster };
}

/** Opens the console of a node that the test has started itself. */
export async function openConsoleAt(
  t: TestContext,
  origin: string,
  options: ConsolePageOptions = {},
): Promise<Omit<ConsolePage, 'cluster'>> {
  const page = await newPage(t, origin, options.browser);
  const problems: string[] = [];
  const expected: RegExp[] = [];
  page.on('console', (message) => {
    if (message.type() !== 'error' || isRefusedCall(message)) return;
    problems.push(`in the console: ${message.text()} (${message.location().url})`);
  });
  page.on('pageerror', (error) => problems.push(`not caught: ${error.stack ?? error.message}`));
  page.on('request', (request) => {
    const { protocol, origin: asked } = new URL(request.url());
    if (asked !== origin && protocol !== 'data:' && protocol !== 'blob:') {
      problems.push(`a request to another host: ${request.url()}`);
    }
  });
  t.after(() => {
    const unexpected = problems.filter((problem) => !expected.some((pattern) => pattern.test(problem)));
    assert.deepEqual(unexpected, [], 'the page has no problems');
  });
  await page.goto(`${origin}/${options.view ?? ''}`);
  return { page, origin, problems, expected, accessibilityFindings: () => accessibilityFindings(page) };
}

function isRefusedCall(message: ConsoleMessage): boolean {
  return REFUSED_CALL.test(message.text()) && message.location().url.includes('/api/v1/');
}

/** What reaches beyond the right edge of the window, or makes a view or a dialog scroll sideways. Tables may scroll. */
export function tooWide(page: Page): Promise<string[]> {
  return page.evaluate<string[]>(`[
    ...[...document.querySelectorAll('html, main, nav, .page, dialog[open], .virtual-list')]
      .filter((box) => box.scrollWidth > box.clientWidth),
    ...[...document.querySelectorAll('button, input, select, .toast')]
      .filter((part) => part.closest('.scroll-x') === null && part.getBoundingClientRect().right > innerWidth),
  ].map((part) => part.cloneNode().outerHTML)`);
}

/** Pastes into an editor. `fill` would have the browser copy styles, which the page forbids. */
export async function replaceText(editor: Locator, text: string): Promise<void> {
  await editor.press('Control+a');
  await editor.evaluate((element, pasted) => {
    const { DataTransfer, ClipboardEvent } = element.ownerDocument.defaultView;
    const clipboardData = new DataTransfer();
    clipboardData.setData('text/plain', pasted);
    element.dispatchEvent(new ClipboardEvent('paste', { clipboardData, bubbles: true, cancelable: true }));
  }, text);
}

const AXE = createRequire(import.meta.url).resolve('axe-core/axe.min.js');

interface AxeResults {
  readonly violations: readonly {
    readonly id: string;
    readonly help: string;
    readonly nodes: readonly { readonly html: string }[];
  }[];
}

async function accessibilityFindings(page: Page): Promise<string[]> {
  // Not by a <script>, which the content security policy forbids.
  if (await page.evaluate<boolean>('window.axe === undefined')) await page.evaluate(fs.readFileSync(AXE, 'utf8'));
  // The text of a dialog has too little contrast while it fades in.
  await page.evaluate(`Promise.allSettled(
    document.getAnimations().filter((each) => each.animationName === 'appear').map((each) => each.finished),
  ).then(() => {})`);
  const { violations } = await page.evaluate<AxeResults>('axe.run()');
  return violations.flatMap(({ id, help, nodes }) => nodes.map(({ html }) => `${id}: ${help}: ${html}`));
}
