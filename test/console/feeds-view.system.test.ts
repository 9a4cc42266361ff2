import assert from 'node:assert/strict';
import test from 'node:test';
import type { Locator } from 'playwright-core';
import { Webhook } from 'standardwebhooks';
import { startReceiver } from '../server/api/webhook-receiver.ts';
import { NO_BROWSER, openConsole, tooWide } from './console-page.ts';

// The steps share one node and one page, and each begins with what those before it have made.
test('feeds in the console', { skip: NO_BROWSER }, async (t) => {
  const receiver = await startReceiver();
  t.after(() => receiver.close());
  const environment = { CAIRN_FEED_ALLOW: receiver.origin };
  const { page, cluster, origin, accessibilityFindings } = await openConsole(t, { view: '#/feeds', environment });
  const dialog = page.getByRole('dialog');
  const button = (name: string, within: Pick<Locator, 'getByRole'> = page): Locator =>
    within.getByRole('button', { name, exact: true });
  const confirm = async (name: string): Promise<void> => {
    await button(name, dialog).click();
    await dialog.waitFor({ state: 'detached' });
  };
  const put = (key: string): Promise<unknown> =>
    cluster.call('n1', 'PUT', `/api/v1/kv/${key}`, '{"value":{"n":12345678901234567890}}');

  await t.test('a new feed shows its secret once, and the secret verifies its batches', async () => {
    await page.getByText('No feeds yet').waitFor();
    await button('New feed').click();
    await dialog.getByLabel('Name').fill('orders');
    await dialog.getByLabel('Prefix').fill('orders/');
    await dialog.getByLabel('Filter').fill('{"n": 12345678901234567890}');
    await dialog.getByLabel('Sink').fill(`${receiver.origin}/orders?key=in-the-query`);
    assert.equal(await dialog.locator('.same-as-code').count(), 0, 'no code to copy has a secret');
    await dialog.getByLabel('Header value').fill('Bearer in-a-header');
    await button('Create the feed', dialog).click();
    const secret = await dialog.getByText(/^whsec_/).innerText();
    await confirm('Done');
    await page.getByText('Prefix orders/ with {"n":12345678901234567890}').waitFor();
    assert.doesNotMatch(await page.content(), /whsec_|in-the-query|in-a-header/);
    await put('orders/1');
    const { body, headers } = await receiver.deliveryOf('orders/1');
    new Webhook(secret).verify(body, headers);
    assert.equal(headers['authorization'], 'Bearer in-a-header');
  });

  await t.test('a feed is paused, resumed and replayed', async () => {
    await button('Pause orders').click();
    await page.getByText('paused', { exact: true }).waitFor();
    await put('orders/2');
    await button('Resume orders').click();
    await receiver.deliveryOf('orders/2');
    await button('Replay orders').click();
    await dialog.getByLabel('Begin').selectOption('initial');
    await confirm('Replay');
    await receiver.deliveryOf('orders/1', ({ data }) => data.run === 2);
  });

  await t.test('the list shows an error and a prefix as text, also on a phone', async () => {
    const prefix = '<img src=x>\u202e';
    const body = JSON.stringify({ prefix, sink: { type: 'webhook', url: `${receiver.origin}/410` } });
    assert.equal((await fetch(`${origin}/api/v1/feeds/gone`, { method: 'PUT', body })).status, 200);
    await put(encodeURIComponent(prefix));
    await page.getByRole('listitem').filter({ hasText: 'Prefix <img src=x>\\u202e' }).locator('.failure').waitFor();
    await page.setViewportSize({ width: 390, height: 844 });
    assert.deepEqual([...(await tooWide(page)), ...(await accessibilityFindings())], []);
    await button('Delete gone').click();
    await confirm('Delete');
    await button('Delete gone').waitFor({ state: 'detached' });
  });

  await t.test('a refused batch is named and skipped', async () => {
    const body = JSON.stringify({ prefix: 'large/', sink: { type: 'webhook', url: `${receiver.origin}/413` } });
    await fetch(`${origin}/api/v1/feeds/large`, { method: 'PUT', body });
    await put('large/1');
    const named = page.getByText(/^Failed batch .* "large.1"$/);
    await named.waitFor();
    assert.deepEqual(await tooWide(page), []);
    await button('Skip a batch of large').click();
    await confirm('Skip');
    await named.waitFor({ state: 'detached' });
  });

  await t.test('the page says what to do without --feed-allow', async () => {
    await page.route('**/feeds', (route) => route.fulfill({ json: { items: [], allowed: [] } }));
    await page.reload();
    await page.getByText('cairn serve --feed-allow').waitFor();
    assert.equal(await button('New feed').getAttribute('aria-disabled'), 'true');
    await page.unrouteAll({ behavior: 'wait' });
  });
});
