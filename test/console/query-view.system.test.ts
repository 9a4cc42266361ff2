import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import test from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import type { Locator } from 'playwright-core';
import { until } from '../integration/data-directory.ts';
import { NO_BROWSER, openConsole, replaceText, tooWide } from './console-page.ts';
import { LANGUAGES, runCopiedCode } from './copied-code.ts';

const ORDERS = 250;
/** It begins like an option, and has signs of the shell. */
const ODD = "-it's/";
const ODD_VALUE =
  '{"id":9007199254740993,"a.b":1.10,"__proto__":"own","<b>":"<img src=x>\\u202e\\n","deep":{"a":[{"b":null}]}}';

// The steps share one node and one page, and each begins with what those before it have made.
test('queries and indexes in the console', { skip: NO_BROWSER }, async (t) => {
  const opened = await openConsole(t, { view: '#/query' });
  const { page, cluster, origin, expected, accessibilityFindings } = opened;
  const send = async (method: string, address: string, body?: object | string, token = ''): Promise<string> => {
    const response = await fetch(`${origin}/api/v1/${address}`, {
      method,
      headers: { 'Content-Type': 'application/json', ...(token !== '' && { Authorization: `Bearer ${token}` }) },
      ...(body !== undefined && { body: typeof body === 'string' ? body : JSON.stringify(body) }),
    });
    const text = await response.text();
    assert.ok(response.ok, text);
    return text;
  };
  const putMany = (prefix: string, keys: number, valueOf: (i: number) => unknown): Promise<string> =>
    send('POST', 'kv/batch', Object.fromEntries(Array.from({ length: keys }, (_, i) => [prefix + i, valueOf(i)])));
  const open = (parameters: Record<string, string>): Promise<unknown> =>
    page.goto(`${origin}/#/query?${new URLSearchParams(parameters).toString()}`);
  const dialog = page.getByRole('dialog');
  const plan = page.getByRole('region', { name: 'Plan' });
  const filter = page.getByRole('textbox', { name: 'Filter' });
  const button = (name: string, within: Pick<Locator, 'getByRole'> = page): Locator =>
    within.getByRole('button', { name, exact: true });
  const heading = (name: string): Promise<void> => page.getByRole('heading', { name, exact: true }).waitFor();
  const summary = (text: string): Promise<void> => page.getByText(new RegExp(`^${text} in \\d`)).waitFor();
  /** The row of the titles has the number 1. */
  const hasRow = async (number: number, cells: readonly string[]): Promise<void> => {
    const found = page.locator(`tr[aria-rowindex="${number}"] > :not([aria-hidden])`);
    await until(`row ${number} is ${cells.join()}`, async () =>
      isDeepStrictEqual(await found.allTextContents(), cells),
    );
  };
  /** Axe finds nothing, and nothing is wider than a phone. */
  const looksRight = async (what: string, colorScheme: 'light' | 'dark'): Promise<void> => {
    await page.emulateMedia({ colorScheme, reducedMotion: 'reduce' });
    await page.setViewportSize({ width: 390, height: 844 });
    await until(`${what} fits`, async () => (await tooWide(page)).length === 0);
    assert.deepEqual(await accessibilityFindings(), [], what);
    await page.setViewportSize({ width: 1280, height: 720 });
  };
  await putMany('order:', ORDERS, (i) => ({ status: i % 50 === 0 ? 'open' : 'paid', total: i }));
  await send('POST', 'kv/batch', `{"${ODD}1":${ODD_VALUE},"${ODD}2":{"id":9007199254740992},"${ODD}3":0.1}`);

  await t.test('a group of keys leads to a table that is sorted and paged, and a row leads to its key', async () => {
    await heading('Find values by their content');
    await page.goto(`${origin}/#/data?prefix=order:`);
    await page.getByRole('link', { name: 'Query these keys' }).click();
    await summary('The first 100 keys');
    await hasRow(1, ['Key', 'status', 'total']);
    await button('total').click();
    await hasRow(4, ['order:2', 'paid', '2']);
    // The title keeps the focus while the rows are replaced.
    await page.keyboard.press('Enter');
    await hasRow(2, ['order:249', 'paid', '249']);
    assert.equal(await page.locator('[aria-sort=descending]').textContent(), 'total');
    await button('Load more').click();
    await summary('The first 200 keys');
    await button('Load more').click();
    await summary(`${ORDERS} keys`);
    await page.getByRole('group', { name: 'Keys that match' }).press('End');
    await hasRow(ORDERS + 1, ['order:0', 'open', '0']);
    await page.getByRole('cell', { name: '1', exact: true }).click();
    await page.waitForURL(/#\/data\?key=order:1$/);
    await page.goBack();
    await hasRow(2, ['order:249', 'paid', '249']);
    await page.goBack();
    await hasRow(4, ['order:2', 'paid', '2']);
    assert.equal(await page.getByLabel('Sort', { exact: true }).inputValue(), 'total');
  });

  await t.test('a wrong filter is marked where the node says', async () => {
    await replaceText(filter, '{"status": }');
    await filter.press('Control+Enter');
    await page.getByRole('alert').getByText('the filter is not valid JSON: expected a value, found }').waitFor();
    await replaceText(filter, '{"status": "open",\n"total": {"$above": 1}}');
    await filter.press('Control+Enter');
    await page.getByRole('alert').getByText('/filter/total/$above').waitFor();
    assert.equal(await page.locator('.cm-violation').textContent(), '"total": {"$above": 1}}');
    await replaceText(filter, '{a: 1, b: 1, c: {$no:\n1}}');
    await filter.press('Control+Enter');
    await page.getByRole('alert').getByText('/filter/c/$no').waitFor();
    await page.locator('.cm-violation').getByText('$no').waitFor();
    await replaceText(filter, '{"total": "7"}');
    await button('Run').click();
    await heading('No value matches');
    assert.equal(await page.getByRole('alert').count(), 0);
  });

  await t.test('numbers keep their digits, and names and strings stay text', async () => {
    await open({ prefix: ODD });
    await hasRow(1, ['Key', 'id', 'a.b', '__proto__', '<b>', 'deep', '(value)']);
    const first = [`${ODD}1`, '9007199254740993', '1.10', 'own', '<img src=x>\\u202e\\n', '{"a":[{"b":null}]}', ''];
    await hasRow(2, first);
    await looksRight('a table', 'light');
    await button('a.b').click();
    await hasRow(4, [`${ODD}1`, '9007199254740993', '', ...first.slice(2, -1)]);
    await replaceText(filter, '{"id": 9007199254740992}');
    await button('Run').click();
    await summary('1 key');
    await hasRow(2, [`${ODD}2`, '9007199254740992']);
  });

  await t.test('the code to copy asks the same', async () => {
    await open({ prefix: ODD, filter: '{"id": {"$gte": 9007199254740993}}', sort: '-id', scan: 'true', timeout: '60' });
    await hasRow(1, ['Key', 'id', 'a.b', '__proto__', '<b>', 'deep']);
    await page.getByRole('button', { name: 'Copy as curl' }).click();
    for (const language of LANGUAGES) {
      assert.deepEqual((await runCopiedCode(opened, language, 'Run the query')).match(/-it's\/\d/g), [`${ODD}1`]);
    }
    await page.keyboard.press('Escape');
  });

  await t.test('an aggregate has exact sums, as a table and a chart', async () => {
    await open({ prefix: ODD });
    await summary('3 keys');
    await button('Aggregate').click();
    await hasRow(2, ['3']);
    await button('Add a computation').click();
    await page.getByLabel('Path of computation 1').and(page.locator(':focus')).fill('id');
    await page.keyboard.press('Enter');
    await hasRow(2, ['3', '18014398509481985']);

    await page.getByLabel('Prefix').fill('order:');
    await page.getByLabel('Path of computation 1').fill('total');
    await button('Add a grouping').click();
    await page.getByLabel('Path of grouping 1').fill('total');
    await page.getByLabel('Kind of grouping 1').selectOption('step');
    await page.getByLabel('Size of grouping 1').fill('0');
    await page.keyboard.press('Enter');
    await page.getByLabel('Size of grouping 1').and(page.locator('[aria-invalid]')).fill('100');
    await page.keyboard.press('Enter');
    await hasRow(2, ['0', '100', '4950']);
    await button('sum(total)').click();
    await hasRow(4, ['100', '100', '14950']);
    await page.getByRole('img', { name: 'Bar chart of sum(total) for 3 groups' }).hover();
    await page.locator('figcaption').getByText('11225').waitFor();
    await looksRight('an aggregate', 'dark');
    await page.getByRole('button', { name: 'Copy as curl' }).click();
    assert.match(await runCopiedCode(opened, 'Command line', 'Run the aggregate'), /^200 +50 +11225$/m);
    await page.keyboard.press('Escape');
  });

  await t.test('the node sorts and limits groups, and so does the copied command', async () => {
    const compute = '[{"$quantile":"total","q":1}]';
    await open({ tab: 'aggregate', prefix: 'order:', groupBy: '["total"]', compute });
    await summary(`${ORDERS} groups`);
    await page.getByLabel('Sort', { exact: true }).fill('"-quantile(total, 1)"');
    await page.getByLabel('Limit').fill('2');
    await page.keyboard.press('Enter');
    await summary('The first 2 groups');
    await hasRow(2, ['249', '1', '249']);
    await page.getByRole('button', { name: 'Copy as curl' }).click();
    assert.match(await runCopiedCode(opened, 'Command line', 'Run the aggregate'), /\n249 .*\n248 .*\s*$/);
    await page.keyboard.press('Escape');
  });

  await t.test('a projected row opens the whole value in the editor', async () => {
    await open({ prefix: 'order:249' });
    await hasRow(2, ['order:249', 'paid', '249']);
    await page.getByLabel('Show only').fill('total');
    await page.keyboard.press('Enter');
    await hasRow(2, ['order:249', '249']);
    await page.getByRole('link', { name: 'order:249' }).click();
    await page.locator('.cm-content').getByText('"paid"').waitFor();
  });

  await t.test('of 10,000 groups only those in sight are in the document', async () => {
    await putMany('many:', 100, (i) => Array.from({ length: 100 }, (_, j) => 100 * i + j));
    await open({ tab: 'aggregate', prefix: 'many:', groupBy: '[""]' });
    await summary('10,000 groups');
    // On a busy machine one press may not reach the end.
    await until('the last row is in the document', async () => {
      await page.getByRole('group', { name: 'Groups' }).press('End');
      return (await page.locator('tr[aria-rowindex="10001"]').count()) === 1;
    });
    await hasRow(10_001, ['9999', '1']);
    assert.ok((await page.locator('tr').count()) < 100);
  });

  await t.test('a query that runs can be cancelled, and keeps its plan', async () => {
    await page.route('**/api/v1/query', (call) => {
      if (call.request().postData()!.includes('"explain"')) void call.continue();
    });
    await open({ prefix: 'order:' });
    await plan.getByText('Scans the prefix').waitFor();
    await Promise.all([page.waitForEvent('requestfailed'), button('Cancel').click()]);
    await heading('The query was cancelled');
    await page.unrouteAll();
    await button('Run it again').click();
    await summary('The first 100 keys');
  });

  await t.test('a query that is too slow offers its index, and an old cluster says what it lacks', async () => {
    const suggestedIndex = { prefix: 'order:', fields: ['slow'] };
    let refusal = {
      status: 422,
      json: { code: 'query_too_slow', detail: 'raise "timeout"', timeoutMs: 10_000, suggestedIndex } as object,
    };
    await page.route('**/api/v1/query', (call) => call.fulfill(refusal));
    await button('Run').click();
    await plan.getByText('An index by slow would help').waitFor();
    expected.push(/status of 501/);
    refusal = { status: 501, json: { code: 'not_implemented', detail: 'run `cairn cluster upgrade`' } };
    await button('Run with the longest timeout').click();
    await page.getByRole('alert').getByText('cairn cluster upgrade').waitFor();
    assert.match(page.url(), /timeout=300/);
    await page.unrouteAll();
  });

  await t.test('the plan creates the index that it suggests, and the next run reads it', async () => {
    await open({ prefix: 'order:', filter: '{"status":"open"}' });
    await plan.getByText(`${ORDERS} keys examined`).waitFor();
    await button('Create this index').click();
    await button('Create the index').click();
    await button('Run again').click();
    await plan.getByText('Reads the index order-by-status. 5 keys examined').waitFor();
    await summary('5 keys');

    await replaceText(filter, '{"total":7}');
    await button('Run').click();
    await plan.getByText('1 index not used').click();
    await plan.getByRole('listitem').getByText('order-by-status').waitFor();
    await page.getByLabel('Index', { exact: true }).selectOption('Index order-by-status');
    await button('Run').click();
    await button('Run with the best plan').click();
    await hasRow(2, ['order:7', 'paid', '7']);
  });

  await t.test('indexes are created, shown while they are built, and deleted', async () => {
    await page.keyboard.press('i');
    await page.getByText('Prefix order: · by status').waitFor();
    await button('New index').click();
    await dialog.getByLabel('Fields').fill('total, tags[]');
    await dialog.getByLabel('Name').fill('order-by-status');
    await page.keyboard.press('Enter');
    await dialog.getByRole('alert').getByText('has another definition').waitFor();
    // A build of so few keys is over before the page can see it.
    await page.route('**/api/v1/indexes', async (call) => {
      const { items } = JSON.parse(await send('GET', 'indexes')) as { items: { name: string }[] };
      const building = { state: 'building', readyPartitions: 3, partitions: 64 };
      await call.fulfill({
        json: { items: items.map((item) => (item.name === 'all' ? { ...item, ...building } : item)) },
      });
    });
    await dialog.getByLabel('Name').fill('all');
    await page.keyboard.press('Enter');
    await page.getByText('3 of 64 partitions').waitFor();
    await dialog.waitFor({ state: 'detached' });
    await looksRight('the indexes', 'light');
    await page.unrouteAll({ behavior: 'wait' });
    await page.getByRole('listitem').filter({ hasText: 'All keys · by total, tags[]' }).getByText('ready').waitFor();
    await button('Delete all').click();
    await button('Delete', dialog).click();
    await page.getByText('1 index', { exact: true }).waitFor();
    assert.doesNotMatch(await send('GET', 'indexes'), /"all"/);
  });

  await t.test('the matching keys are updated and deleted after their number is shown', async () => {
    await putMany('task:', 5, (n) => ({ n }));
    await open({ prefix: 'task:', filter: '{"n":{"$gt":1}}' });
    await summary('3 keys');
    await button('Update…').click();
    await dialog.getByRole('textbox').fill('{$set: {done: true}}');
    await page.route('**/query/patch', (route) => route.fulfill({ status: 429, json: { code: 'rate_limited' } }), {
      times: 1,
    });
    await button('Update 3 keys', dialog).click();
    await page.getByRole('columnheader', { name: 'done' }).waitFor();
    await button('Delete…').click();
    await dialog.getByRole('textbox').fill('delete');
    await button('Delete 3 keys', dialog).click();
    await heading('No value matches');
    assert.match(await send('GET', 'kv/range?prefix=task:&count=true'), /"count":2\b/);
  });

  await t.test('a patch that fails for one key reports its counts', async () => {
    expected.push(/ 422 /);
    await putMany('half:', 2, (n) => ({ n, note: n === 0 ? 'text' : {} }));
    await open({ prefix: 'half:', filter: '{"n":{"$gte":0}}' });
    await summary('2 keys');
    await button('Patch…').click();
    await dialog.getByRole('textbox').fill('{"note":{"seen":true}}');
    await button('Patch 2 keys', dialog).click();
    await page.getByText('Patched 1 key. 1 key failed, such as half:0').waitFor();
  });

  await t.test('a user queries what it may read, and changes no index', async () => {
    const secret = fs.readFileSync(path.join(cluster.directory('n1'), 'admin-token'), 'utf8').trim();
    const ann = { user: 'ann', password: 'battery staple' };
    await send('POST', 'auth/init', ann, secret);
    const { token } = JSON.parse(await send('POST', 'auth/login', ann)) as { token: string };
    await send('PUT', 'auth/roles/clerk', { allow: [{ prefix: 'order:', rights: ['read'] }] }, token);
    await send('PUT', 'auth/users/ben', { password: 'horse correct', roles: ['clerk'] }, token);
    await send('PUT', 'auth', { enabled: true }, token);
    await open({ prefix: '' });
    await page.getByRole('textbox', { name: 'User' }).fill('ben');
    await page.getByLabel('Password').fill('horse correct');
    await page.keyboard.press('Enter');
    await heading('You lack the right to see this');
    await open({ prefix: 'order:', filter: '{"total":7}' });
    await summary('1 key');
    const refused = page.locator(`[aria-disabled=true][title='ben lacks the right "admin" here']`);
    await button('Create this index').and(refused).waitFor();
    await page.getByRole('link', { name: 'Indexes' }).click();
    for (const name of ['New index', 'Delete order-by-status']) await button(name).and(refused).waitFor();
  });
});
