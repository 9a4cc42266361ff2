import { testFixtures } from './fixture-tests.js';

testFixtures('unsplit');
