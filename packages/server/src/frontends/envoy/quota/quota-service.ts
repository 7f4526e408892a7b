// envoy.service.rate_limit_quota.v3.RateLimitQuotaService: Envoy reports its usage, and receives its share of a limit.

import { countedKey, show } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import { drawBytes, within } from "tidegate-control/base";
import { type ClaimLog, QuotaNode } from "tidegate-envoy-quota";
import { CALLS } from "../../../calls/calls.ts";
import { statusOf } from "../../../net/http2/error-status.ts";
import type { ServerCall, StreamHandler } from "../../../net/http2/method.ts";
import { STATUS } from "../../../net/http2/status.ts";
import type { FrontendContext, GrpcService } from "../../frontend.ts";
import type { EnvoySection, QuotaRule } from "../envoy-settings.ts";
import { createQuotaKeys } from "./quota-keys.ts";
import { nameOf, readDomain, readReports, writeActions } from "./quota-messages.ts";
import { matchQuota } from "./quota-rules.ts";
import { QuotaTelemetry } from "./quota-telemetry.ts";

const LOG_TIMEOUT_MS = 1_000;
const IGNORED: StreamHandler = { message: () => undefined };

export class QuotaService implements GrpcService {
  readonly name = "envoy.service.rate_limit_quota.v3.RateLimitQuotaService";
  readonly protoFile = "envoy/service/quota/v3/rlqs.proto";
  readonly methods: GrpcService["methods"] = {
    StreamRateLimitQuotas: { kind: "stream", open: (call) => this.#open(call) },
  };
  readonly #context: FrontendContext;
  readonly #name = drawBytes(9).toString("base64url");
  readonly #keyOf: ReturnType<typeof createQuotaKeys>;
  readonly #telemetry: QuotaTelemetry;
  #rules: readonly QuotaRule[] = [];
  /** Starts with the first stream, so that a service without one does not poll the log. */
  #node: QuotaNode | undefined;

  constructor(context: FrontendContext, envoy: EnvoySection) {
    this.#context = context;
    this.#keyOf = createQuotaKeys(context, this.#name);
    this.#telemetry = new QuotaTelemetry(context, () => this.#node);
    this.reload(envoy);
  }

  reload(envoy: EnvoySection | undefined): void {
    this.#rules = envoy?.quotas ?? [];
    this.#telemetry.policies = new Set(this.#rules.map(({ policy }) => policy));
  }

  close(): void {
    this.#node?.close();
    this.#telemetry.stop();
  }

  #open(call: ServerCall): StreamHandler {
    const { access, timers, node } = this.#context;
    try {
      if (node.readiness.draining) {
        call.end({ code: STATUS.unavailable, details: "the service is stopping" });
        return IGNORED;
      }
      access.identify(call.socket, call.head);
    } catch (error) {
      this.#reject(call, error);
      return IGNORED;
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
      *send(assignments) {
        messages.sent += 1;
        call.send(yield* writeActions(assignments));
      },
      confirm: (received) => call.confirm(received),
    });
    const known = { domain: "" };
    let counted = Promise.resolve();
    return {
      message: (bytes) => {
        messages.received += 1;
        const usages = this.#readUsages(call, Buffer.from(bytes), known);
        counted = stream.report(usages).catch((error) => this.#reject(call, error));
        return counted;
      },
      ended: () => void counted.then(() => call.end()),
      closed: stream.close,
    };
  }

  #reject(call: ServerCall, error: unknown): void {
    this.#telemetry.problem(
      "rejected",
      `a quota stream was rejected, so its Envoy gets no limits: ${messageOf(error)}`,
    );
    call.end(statusOf(error, this.#context.unexpected));
  }

  /** @param known the protocol needs the domain only in the first message. */
  *#readUsages(call: ServerCall, bytes: Buffer, known: { domain: string }) {
    const { access, node } = this.#context;
    known.domain ||= readDomain(bytes);
    const { domain } = known;
    // A token may be revoked while its stream is open.
    const caller = access.identify(call.socket, call.head);
    for (const { id, ...counts } of readReports(bytes)) {
      if (id === undefined) {
        this.#telemetry.problem(
          "invalid",
          "a quota bucket gets no limit, because its id is empty or not UTF-8",
        );
        yield;
        continue;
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
        access.require(caller, CALLS.check.permission, match.policy);
        const key = countedKey(match.key);
        node.telemetry.quotaReported(match.policy, key, counts);
        if (counts.denied > 0) node.telemetry.denialLog?.addQuota(match.policy, key, counts.denied);
      }
      yield { ...counts, bucket: nameOf(id), key: match && this.#keyOf(match.policy, match.key) };
    }
  }

  readonly #log: ClaimLog = async (text, after) => {
    const page = this.#context.node.claims(text, after);
    if (await within(LOG_TIMEOUT_MS, this.#context.timers, page)) return page;
    throw new Error(`no answer within ${LOG_TIMEOUT_MS} ms`);
  };
}
