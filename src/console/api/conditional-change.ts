import type { Call } from '../../client/management/calls.ts';
import { ApiError, send } from './request.ts';

/** Changes a user, a role or a schema only if it still has this ETag. Without an ETag, it must not exist. */
export async function sendIfUnchanged<Json>(call: Call<Json>, etag: string | undefined): Promise<Json> {
  try {
    return await send(call, { headers: etag === undefined ? { 'If-None-Match': '*' } : { 'If-Match': etag } });
  } catch (error) {
    if (!(error instanceof ApiError) || error.code !== 'precondition_failed') throw error;
    throw new ApiError(error.status, 'changed_meanwhile', error.message);
  }
}
