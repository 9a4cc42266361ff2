// The `Mirror` request of the binary protocol, through which a source serves its mirrors.

import { Allowance, RateLimit } from '../../../database/access/rate-limits.ts';
import { CairnError, startedWithout } from '../../../base/errors.ts';
import { maxMirrorPageFrameBytes, writeMirrorPageFrame } from '../../../encoding/codec/client-hot-codec.ts';
import type { MirrorAnswer, MirrorFields } from '../../../streams/mirror/link.ts';
import { PAGE_KINDS } from '../../../streams/mirror/page-queue.ts';
import type { PageSource } from '../../../streams/mirror/page-source.ts';
import type { MirrorCaller, Source } from '../../../streams/mirror/source.ts';
import { MAX_AUDITED_ID_LENGTH, type AuditedCall } from '../admission.ts';
import { ServerPageStream } from '../binary/page-stream.ts';
import { checkBounds } from '../binary/requests.ts';
import { MirrorWrite } from '../forwarded/mirror-writes.ts';
import { answerFailure, type Session } from './binary-request.ts';
import type { Operation } from './operation.ts';

/** The stream of each connection, so that a heartbeat can ask it for progress. */
const streams = new WeakMap<Session, MirrorStream>();
/** The timeline token that the mirror on each connection must not get, as of its first heartbeat. */
const withheldTimelines = new WeakMap<Session, string | null>();
/** The allowance of each connection outside the rate limits. Only a user with the right `standby` is served as one. */
const exemptions = { edge: new WeakMap<Session, Allowance>(), standby: new WeakMap<Session, Allowance>() };
/** A mirror sends one heartbeat a second. A standby sends 20 a second while it is being promoted. */
const EXEMPT_CALLS = { edge: new RateLimit(2, 1), standby: new RateLimit(40, 1) };

export const MIRROR: Operation<'mirror'> = {
  label: 'mirror',
  traffic: 'other',
  routes: [],
  request: {
    cost: ({ write }) => (write ? (validWrite(write)?.cost ?? 1) : 1),
    isExempt,
    audited: auditedNames,
    isForwarded: false,
    handle(session, { id }, fields) {
      const { source } = session.host;
      if (source === null) throw startedWithout('mirrors');
      const caller = source.admit(session.identity, fields);
      session.enableKeepalive();
      if (fields.write) return forward(source, session, id, caller, MirrorWrite.of(fields.write));
      if (fields.follow) {
        checkBounds(fields.follow.copyFrom);
        const stream = new MirrorStream(id, fields.follow.credits ?? 0, session);
        if (!session.addStream(stream)) return;
        streams.set(session, stream);
        session.allowSlowLink();
        return stream.start(source.follow(caller, fields.follow));
      }
      session.began('write', -1);
      void answerOf(source, session, caller, fields)
        .then(
          (mirror) => {
            // Heartbeats arrive every second, so only a heartbeat that hands out the settings is recorded.
            if (mirror.pulse && !mirror.pulse.settings) session.leaveUnrecorded(id);
            session.answer({ id, mirror });
          },
          (error: unknown) => answerFailure(session, id, error),
        )
        .finally(() => session.ended('write'));
    },
  },
};

/**
 * Hundreds of edges may share one user or address, and their clients may use up its rate limit. So the calls with which
 * a mirror follows have an allowance for each connection. Writes, and the heartbeats that linearizable reads cause, are
 * the work of clients and are not exempt.
 */
function isExempt({ write, beat, standby }: MirrorFields, session: Session): boolean {
  if (write || (beat?.isFresh === true && beat.withSettings !== true)) return false;
  const kind = standby ? 'standby' : 'edge';
  let allowance = exemptions[kind].get(session);
  if (allowance === undefined) {
    allowance = new Allowance(EXEMPT_CALLS[kind]);
    exemptions[kind].set(session, allowance);
  }
  return allowance.take(session.readMs) === null;
}

function auditedNames({ write, follow, beat, fence, records, standby }: MirrorFields): AuditedCall['names'] {
  if (write) return validWrite(write)?.audited ?? {};
  const name = standby ? { standby: standby.slice(0, MAX_AUDITED_ID_LENGTH) } : {};
  if (follow) return { call: follow.isCopy === true ? 'copy' : 'follow', ...name };
  if (beat) return { call: 'beat', ...name };
  if (records) return { call: 'records', ...name };
  if (!fence) return { call: 'probe', ...name };
  return { call: fence.isCheck === true ? 'check' : 'fence', ...name, force: String(fence.isForced === true) };
}

function validWrite(bytes: Uint8Array): MirrorWrite | null {
  const write = MirrorWrite.of(bytes);
  return write instanceof CairnError ? null : write;
}

/** Checks the mirror's lineage first. The revisions of another lineage would mean something else here. */
function forward(
  source: Source,
  session: Session,
  id: number,
  caller: MirrorCaller,
  write: MirrorWrite | CairnError,
): void {
  if (write instanceof CairnError) throw write;
  session.began('write', -1);
  void source
    .mustHaveHistory(caller)
    .then(
      () => write.run(session, id, caller.identity),
      (error: unknown) => answerFailure(session, id, error),
    )
    .finally(() => session.ended('write'));
}

async function answerOf(
  source: Source,
  session: Session,
  caller: MirrorCaller,
  fields: MirrorFields,
): Promise<MirrorAnswer> {
  if (fields.beat) {
    const answer = await source.beat(caller, fields.beat);
    // The first user may have been created meanwhile, and the settings then contain that user's password hash.
    if (answer.pulse!.settings) source.admit(session.identity, fields);
    const pages = streams.get(session)?.pages;
    pages?.hurry(answer.pulse!.instant!);
    if (!withheldTimelines.has(session)) withheldTimelines.set(session, source.timelineWithheldFrom(fields.beat));
    const withheld = pages?.withheldTimeline ?? withheldTimelines.get(session);
    if (withheld === answer.pulse!.timeline) answer.pulse!.timeline = '';
    if (fields.beat.withSettings === true) answer.pulse!.nodes = session.host.clusterMap().nodes ?? [];
    return answer;
  }
  if (fields.records) return source.records(caller, fields.records);
  if (fields.fence) return source.fence(caller, fields.fence);
  // A request without a call asks whether this cluster is a source.
  await source.probe(caller);
  return {};
}

class MirrorStream extends ServerPageStream<Session> {
  pages: PageSource | null = null;

  /** A mirror's heartbeats need the leaders of all partitions. */
  override get isStalled(): boolean {
    return true;
  }

  start(opening: Promise<PageSource>): void {
    this.begin(async () => {
      this.pages = await opening;
      this.owner.watchBegan(this.id);
    });
  }

  /** The stream waits for its next page most of the time. This ends the wait. */
  override stop(): void {
    super.stop();
    this.close();
  }

  protected override async sendPage(): Promise<boolean> {
    const page = await this.pages!.next();
    if (page === null || this.isStopped) return page === null;
    if (this.owner.isDraining)
      throw new CairnError('shutting_down', 'the node is shutting down; connect to another node of the source');
    const { kind, rows, revision } = page;
    this.owner.sendPage(this.id, {
      maxBytes: maxMirrorPageFrameBytes(rows.length),
      write: (target, offset) => writeMirrorPageFrame(target, offset, this.id, PAGE_KINDS[kind], rows, revision),
    });
    return false;
  }

  protected override close(): void {
    this.pages?.close();
  }
}
