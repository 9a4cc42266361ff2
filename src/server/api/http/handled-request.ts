import type { Identity } from '../../../database/access/identity.js';
import type { Allowance } from '../../../database/access/rate-limits.js';
import type { RequestSeries } from '../../observability/request-metrics.js';
import type { HttpResponse } from '../../../ports/http.js';
import type { Service } from '../../../database/service/service.js';
import type { AuditedCall, Demand, Right } from '../admission.js';
import type { HttpContext } from './context.js';
import type { RequestId } from './request/request-id.js';
import type { AnswerTarget } from './response/answer.js';

/** A request during its handler. It begins as that of an anonymous client, and `Routes` adds the rest. */
export class HandledRequest implements AnswerTarget {
  readonly context: HttpContext;
  readonly response: HttpResponse;
  readonly right: Right;
  readonly isAboutAccess: boolean;
  readonly series: RequestSeries;
  readonly startedMs: number;
  readonly id: RequestId;
  identity: Identity | null = null;
  service: Service;
  allowance: Allowance | null = null;
  address = '';
  audited: AuditedCall | null = null;
  partition = -1;
  headOnly = false;
  cors = '';
  isLast = false;

  /** The context must have the headers of this request. */
  constructor(context: HttpContext, response: HttpResponse, route: Required<Demand> & { series: RequestSeries }) {
    this.context = context;
    this.response = response;
    this.right = route.right;
    this.isAboutAccess = route.isAboutAccess;
    this.series = route.series;
    this.startedMs = context.clock.monotonicMs();
    this.id = context.requestIds.idOf(context.headers.requestId);
    this.service = context.serviceFor(null);
  }

  get requestId(): string {
    return this.context.requestIds.textOf(this.id);
  }
}
