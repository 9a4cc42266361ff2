import assert from 'node:assert/strict';
import fs from 'node:fs';
import { join } from 'node:path';
import test from 'node:test';
import type { Locator } from 'playwright-core';
import { temporaryDirectory } from '../integration/data-directory.ts';
import { scaleModel } from '../plugins/models/sample-models.ts';
import { NO_BROWSER, openConsole, tooWide } from './console-page.ts';

const MODULES = {
  shop: `export default function shop(plugin) {
    plugin.route('POST', '/orders/:id/cancel', () => process.exit(7));
    plugin.trigger('audit', { prefix: 'order:' }, () => {});
    plugin.trigger('mail', { prefix: 'user:' }, ([{ key }]) => { throw new Error('no address for ' + key); });
  }`,
  broken: `throw new Error('<img src=x>\\u202e ${'long'.repeat(40)}');`,
};

// The steps share one node and one page, and each begins with what those before it have made.
test('plugins in the console', { skip: NO_BROWSER }, async (t) => {
  const folder = temporaryDirectory(t);
  const plugins = Object.entries(MODULES).map(([name, source]) => {
    fs.writeFileSync(join(folder, `${name}.mjs`), source);
    return `${name}=${join(folder, `${name}.mjs`)}`;
  });
  const environment = { CAIRN_PLUGINS: [...plugins, 'models'].join() };
  const { page, cluster, origin, accessibilityFindings } = await openConsole(t, { environment });
  const card = (name: string): Locator => page.getByRole('region', { name: `Plugin ${name}` });

  await t.test('a plugin has its state, its routes, and its triggers with their lag', async () => {
    await page.getByRole('link', { name: 'Plugins' }).click();
    await card('shop').getByText('running', { exact: true }).waitFor();
    await card('shop').getByText('0 restarts').waitFor();
    await card('shop').getByText('POST /orders/:id/cancel').waitFor();
    await card('shop').getByRole('row', { name: 'audit on this node up to date' }).waitFor();
  });

  await t.test('a restart shows, with its cause', async () => {
    assert.equal((await cluster.call('n1', 'POST', '/api/v1/plugins/shop/orders/1/cancel')).status, 504);
    await card('shop').getByText('1 restart').waitFor();
    await card('shop')
      .getByText(/Cause of the last restart: .*7/)
      .waitFor();
  });

  await t.test('the models have their versions', async () => {
    await page.getByText('There are no models yet').waitFor();
    for (const factor of [2, 3]) {
      const push = {
        method: 'POST',
        headers: { 'Content-Type': 'application/octet-stream' },
        body: scaleModel(factor),
      };
      const answer = await fetch(`${origin}/api/v1/plugins/models/v2/models/churn/versions`, push);
      assert.equal(answer.status, 200, await answer.text());
    }
    await page.reload();
    await page.getByRole('row', { name: /^churn 2 current \d+ B x y$/ }).waitFor();
    await page.getByRole('row', { name: /^churn 1 \d+ B x y$/ }).waitFor();
  });

  await t.test('errors of a plugin and of a trigger stay text, also on a phone', async () => {
    await cluster.call('n1', 'PUT', `/api/v1/kv/${encodeURIComponent('user:<b>ann</b>')}`, '{"value":1}');
    await card('shop')
      .getByText(/The trigger mail fails: .*no address for user:<b>ann<\/b>/)
      .waitFor();
    await card('broken').getByText('<img src=x>\\u202e').waitFor();
    assert.equal(await page.locator('main img, main b').count(), 0);
    assert.deepEqual(await accessibilityFindings(), []);
    await page.setViewportSize({ width: 390, height: 844 });
    assert.deepEqual([...(await tooWide(page)), ...(await accessibilityFindings())], []);
  });

  await t.test('without plugins the page says how to add one', async () => {
    await page.route('**/api/v1/plugins', (route) => route.fulfill({ json: { items: [] } }));
    await page.getByText('cairn serve --plugin hello=./hello.mjs').waitFor();
    assert.deepEqual([...(await tooWide(page)), ...(await accessibilityFindings())], []);
    await page.unrouteAll({ behavior: 'wait' });
  });
});
