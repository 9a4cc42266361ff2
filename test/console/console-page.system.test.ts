import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import test from 'node:test';
import { until } from '../integration/data-directory.ts';
import { NO_BROWSER, openSharedConsole } from './console-page.ts';

test('the console loads from a node and shows something', { skip: NO_BROWSER }, async (t) => {
  const { page } = await openSharedConsole(t);
  await page.getByRole('heading').first().waitFor();
  assert.match(await page.title(), /Cairn/);
});

test(
  'scripts of others do not run in the console, and no request leaves for another host',
  { skip: NO_BROWSER },
  async (t) => {
    const { page, problems, expected } = await openSharedConsole(t);
    let requests = 0;
    const other = createServer((_, response) => {
      requests++;
      response.writeHead(200, { 'access-control-allow-origin': '*', connection: 'close' }).end();
    });
    t.after(() => other.close());
    await once(other.listen(0, '127.0.0.1'), 'listening');
    const otherOrigin = `http://127.0.0.1:${(other.address() as AddressInfo).port}`;
    expected.push(new RegExp(`${otherOrigin}|Content Security Policy`));
    assert.deepEqual(problems, []);
    await page.evaluate(`new Promise((resolve) => {
    const script = document.createElement('script');
    script.src = '${otherOrigin}/x.js';
    script.onerror = resolve;
    document.body.append(script);
  })`);
    const isRefused = await page.evaluate(`fetch('${otherOrigin}/').then(() => false, () => true)`);
    assert.equal(isRefused, true);
    assert.equal(requests, 0);
    await page.evaluate(`new Promise((resolve) => {
    document.body.insertAdjacentHTML('beforeend', '<img src="data:," onerror="window.wasRun = true">');
    document.body.lastElementChild.addEventListener('error', resolve);
  })`);
    assert.equal(await page.evaluate('window.wasRun'), undefined);
    for (const refused of ['x.js', 'fetch|connect', 'inline']) {
      await until(`the fixture notices ${refused}`, () => new RegExp(refused, 'i').test(problems.join('\n')));
    }
  },
);

test('the fixture finds what people with a screen reader would miss', { skip: NO_BROWSER }, async (t) => {
  const { page, accessibilityFindings } = await openSharedConsole(t, { browser: { colorScheme: 'dark' } });
  await page.evaluate(`document.body.insertAdjacentHTML('beforeend', '<main><img src="data:,"></main>')`);
  assert.match((await accessibilityFindings()).join('\n'), /^image-alt: .*<img src="data:,">$/m);
});
