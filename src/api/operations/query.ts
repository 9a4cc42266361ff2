import { CairnError } from '../../base/errors.js';
import { connectionOperation } from './binary-request.js';

export const QUERY = connectionOperation<'query'>({ label: 'query', traffic: 'read' }, () => {
  throw new CairnError('not_implemented', 'this node runs no queries');
});
