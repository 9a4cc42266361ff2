import { testFixtures } from './fixture-tests.ts';

testFixtures('split');
