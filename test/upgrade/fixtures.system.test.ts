import { testFixtures } from './fixture-tests.ts';

testFixtures('before splits');
