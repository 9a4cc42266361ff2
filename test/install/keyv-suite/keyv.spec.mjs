// Vitest runs this file in a copy of its folder (keyv-suite.ts).
import runSuite, { keyvIteratorTests } from '@keyv/test-suite';
import { Keyv } from 'keyv';
import * as vitest from 'vitest';

const { CairnClient } = await import(`${process.env.CLIENT_FOLDER}/index.js`);
const { KeyvCairn } = await import(`${process.env.CLIENT_FOLDER}/keyv.js`);

const client = new CairnClient({ endpoints: [process.env.ENDPOINT] });
vitest.afterAll(() => client.close());

runSuite(vitest, Keyv, () => new KeyvCairn(client));
keyvIteratorTests(vitest, Keyv, () => new KeyvCairn(client));
