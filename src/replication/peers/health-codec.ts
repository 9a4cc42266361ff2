import { SLOW_CAUSES, type HealthReport } from '../../base/slowness.ts';
import type { PeerFrameFields } from '../../encoding/codec/peer-protocol.ts';

type HealthFields = NonNullable<PeerFrameFields['health']>;

export function encodeHealth(report: HealthReport): HealthFields {
  const { peaks, slowness, isStopping, isDiskFull, unreached, brokenLinks, unknown } = report;
  return {
    cpuMs: Math.round(peaks.cpu),
    logMs: Math.round(peaks.log),
    tablesMs: Math.round(peaks.tables),
    networkMs: Math.round(peaks.network),
    ...slowness,
    ...(isStopping && { isStopping }),
    ...(isDiskFull && { isDiskFull }),
    ...(unreached && { unreached: [...unreached] }),
    ...(brokenLinks && { brokenLinks: [...brokenLinks] }),
    ...(unknown && { unknown: [...unknown] }),
  };
}

/** Ignores a cause that this release does not know. */
export function decodeHealth(fields: HealthFields): HealthReport {
  const { cpuMs, logMs, tablesMs, networkMs, unreached, brokenLinks, unknown } = fields;
  const cause = SLOW_CAUSES.find((known) => known === fields.cause);
  return {
    peaks: { cpu: cpuMs ?? 0, log: logMs ?? 0, tables: tablesMs ?? 0, network: networkMs ?? 0 },
    slowness: cause === undefined ? null : { cause, isRecovering: fields.isRecovering === true },
    ...(fields.isStopping === true && { isStopping: true }),
    ...(fields.isDiskFull === true && { isDiskFull: true }),
    ...(unreached && unreached.length > 0 && { unreached }),
    ...(brokenLinks && brokenLinks.length > 0 && { brokenLinks }),
    ...(unknown && unknown.length > 0 && { unknown }),
  };
}
