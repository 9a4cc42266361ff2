import { FEATURE_VERSIONS, HIGHEST_VERSION, type Feature } from '../../src/base/versions.ts';

/** The cluster version of a release that does not exist yet, with one feature. */
export const PRETEND_VERSION = HIGHEST_VERSION + 1;
export const PRETEND_FEATURE = 'pretend' as Feature;

Object.assign(FEATURE_VERSIONS, { [PRETEND_FEATURE]: PRETEND_VERSION });
