import { testFixtures } from './fixture-tests.js';

testFixtures('before splits');
