// envoy.service.rate_limit_quota.v3.RateLimitQuotaService: Envoy reports its usage, and receives its share of a limit.

import { messageOf, show } from "tidegate/validation";
import { type ClaimLog, QuotaNode, type Usage } from "tidegate-quota";
import { drawBytes } from "../../../base/random.ts";
import { within } from "../../../base/timers.ts";
import { CALLS } from "../../../calls/calls.ts";
import { statusOf } from "../../../net/http2/error-status.ts";
import type { ServerCall, StreamHandler } from "../../../net/http2/method.ts";
import { STATUS } from "../../../net/http2/status.ts";
import type { DoorContext, GrpcService } from "../../door.ts";
import type { EnvoySection, QuotaRule } from "../envoy-settings.ts";
import { createQuotaKeys } from "./quota-keys.ts";
import { type BucketReport, nameOf, readReports, writeActions } from "./quota-messages.ts";
import { matchQuota } from "./quota-rules.ts";
import { QuotaTelemetry } from "./quota-telemetry.ts";

const LOG_DEADLINE_MS = 1_000;

export class QuotaService implements GrpcService {
  readonly name = "envoy.service.rate_limit_quota.v3.RateLimitQuotaService";
  readonly protoFile = "envoy/service/quota/v3/rlqs.proto";
  readonly methods: GrpcService["methods"] = {
    StreamRateLimitQuotas: { kind: "stream", open: (call) => this.#open(call) },
  };
  readonly #context: DoorContext;
  readonly #name = drawBytes(9).toString("base64url");
  readonly #keyOf: ReturnType<typeof createQuotaKeys>;
  readonly #telemetry: QuotaTelemetry;
  #rules: readonly QuotaRule[] = [];
  /** Starts with the first stream, so that a service without one does not poll the log. */
  #node: QuotaNode | undefined;

  constructor(context: DoorContext, envoy: EnvoySection) {
    this.#context = context;
    this.#keyOf = createQuotaKeys(context, this.#name);
    this.#telemetry = new QuotaTelemetry(context, () => this.#node);
    this.reload(envoy);
  }

  reload(envoy: EnvoySection | undefined): void {
    this.#rules = envoy?.quotas ?? [];
    this.#telemetry.setPolicies(this.#rules.map(({ policy }) => policy));
  }

  close(): void {
    this.#node?.close();
    this.#telemetry.stop();
  }

  #open(call: ServerCall): StreamHandler {
    const { access, timers, node } = this.#context;
    if (node.readiness.draining)
      call.end({ code: STATUS.unavailable, details: "the service is stopping" });
    if (
      node.readiness.draining ||
      !this.#attempt(call, () => access.identify(call.socket, call.head))
    ) {
      return { message: () => undefined };
    }
    const { expectedNodes } = node.configuration;
    const { messages } = this.#telemetry;
    this.#node ??= new QuotaNode({
      name: this.#name,
      log: this.#log,
      timer: timers,
      expectedNodes,
    });
    const stream = this.#node.open({
      send(assignments) {
        messages.sent += 1;
        call.send(writeActions(assignments));
      },
      confirm: (received) => call.confirm(received),
    });
    let domain = "";
    const receive = (bytes: Buffer) => {
      messages.received += 1;
      const message = readReports(bytes);
      // The protocol needs the domain only in the first message.
      domain ||= message.domain;
      stream.report(this.#usagesOf(call, domain, message.reports));
    };
    return {
      message: (bytes) => this.#attempt(call, () => receive(bytes)),
      ended: () => call.end(),
      closed: stream.close,
    };
  }

  /** Ends the call, and returns false, if `work` throws. */
  #attempt(call: ServerCall, work: () => void): boolean {
    try {
      work();
      return true;
    } catch (error) {
      const status = statusOf(error, this.#context.unexpected);
      this.#telemetry.problem(
        "rejected",
        `a quota stream was rejected, so its Envoy gets no limits: ${messageOf(error)}`,
      );
      call.end(status);
      return false;
    }
  }

  #usagesOf(call: ServerCall, domain: string, reports: readonly BucketReport[]): Usage[] {
    const { access } = this.#context;
    // A token may be revoked while its stream is open.
    const caller = access.identify(call.socket, call.head);
    return reports.flatMap(({ id, ...counts }): Usage | [] => {
      if (id === undefined) {
        this.#telemetry.problem(
          "invalid",
          "a quota bucket gets no limit, because its id is empty or not UTF-8",
        );
        return [];
      }
      const match = matchQuota(this.#rules, domain, id);
      if (match === undefined) {
        // Without the values, which may be secret or personal.
        const bucket = `domain ${show(domain)} with the entries ${show([...id.keys()].sort().join(", "))}`;
        this.#telemetry.problem(
          "unmatched",
          `a bucket of ${bucket} is not limited: no rule of envoy.quotas matches`,
        );
      } else {
        access.require(caller, CALLS.check.right, match.policy);
        this.#telemetry.count(match.policy, counts);
      }
      return { ...counts, bucket: nameOf(id), key: match && this.#keyOf(match.policy, match.key) };
    });
  }

  readonly #log: ClaimLog = async (text, after) => {
    const page = this.#context.node.claims(text, after);
    if (await within(LOG_DEADLINE_MS, this.#context.timers, page)) return page;
    throw new Error(`no answer within ${LOG_DEADLINE_MS} ms`);
  };
}
