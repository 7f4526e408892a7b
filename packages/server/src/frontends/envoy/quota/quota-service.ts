// envoy.service.rate_limit_quota.v3.RateLimitQuotaService: Envoy reports its usage, and receives its share of a limit.
// This file handles the gRPC streams, one for each Envoy. QuotaNode divides the limits among them. It agrees with the
// other nodes of the service through a shared log, in which each node claims its share.

import { messageOf, scaleTimeout } from "tidegate/internal/platform";
import { drawBytes, within } from "tidegate-control/base";
import { type ClaimLog, QuotaNode } from "tidegate-envoy-quota";
import { statusOf } from "../../../net/http2/error-status.ts";
import type { ServerCall, StreamHandler } from "../../../net/http2/method.ts";
import { STATUS } from "../../../net/http2/status.ts";
import type { FrontendContext, GrpcService } from "../../frontend.ts";
import type { EnvoySection } from "../envoy-settings.ts";
import { QuotaKeys } from "./quota-keys.ts";
import { writeActions } from "./quota-messages.ts";
import { QuotaTelemetry } from "./quota-telemetry.ts";
import { QuotaUsages } from "./quota-usages.ts";

const LOG_TIMEOUT_MS = 1_000;
const NODE_NAME_BYTES = 9;
/** The handler of a stream that has already been ended. */
const IGNORE_MESSAGES: StreamHandler = { message: () => undefined };

export class QuotaService implements GrpcService {
  readonly name = "envoy.service.rate_limit_quota.v3.RateLimitQuotaService";
  readonly protoFile = "envoy/service/quota/v3/rlqs.proto";
  readonly methods: GrpcService["methods"] = {
    StreamRateLimitQuotas: { kind: "stream", open: (call) => this.#open(call) },
  };

  readonly #context: FrontendContext;
  readonly #nodeName = drawBytes(NODE_NAME_BYTES).toString("base64url");
  readonly #telemetry: QuotaTelemetry;
  readonly #usages: QuotaUsages;
  /** Created for the first stream, so that a service without one does not poll the log. */
  #quotaNode: QuotaNode | undefined;

  constructor(context: FrontendContext, envoy: EnvoySection) {
    this.#context = context;
    this.#telemetry = new QuotaTelemetry(context, () => this.#quotaNode);
    this.#usages = new QuotaUsages(
      context,
      new QuotaKeys(context, this.#nodeName),
      this.#telemetry,
    );
    this.reload(envoy);
  }

  reload(envoy: EnvoySection | undefined): void {
    const rules = envoy?.quotas ?? [];
    this.#usages.setRules(rules);
    this.#telemetry.setPolicies(rules.map(({ policy }) => policy));
  }

  close(): void {
    this.#quotaNode?.close();
    this.#telemetry.stop();
  }

  #open(call: ServerCall): StreamHandler {
    const { access, node } = this.#context;
    if (node.readiness.draining) {
      call.end({ code: STATUS.unavailable, details: "the service is stopping" });
      return IGNORE_MESSAGES;
    }

    try {
      access.identify(call.socket, call.headers);
    } catch (error) {
      this.#reject(call, error);
      return IGNORE_MESSAGES;
    }
    return this.#serve(call);
  }

  #serve(call: ServerCall): StreamHandler {
    const telemetry = this.#telemetry;
    this.#quotaNode ??= this.#createQuotaNode();
    const stream = this.#quotaNode.open({
      // A generator, so that encoding many assignments can pause for checks.
      *send(assignments) {
        telemetry.countMessage("sent");
        call.send(yield* writeActions(assignments));
      },
      // Calls `received` once Envoy has got everything that was sent so far.
      confirm: (received) => call.confirm(received),
    });

    const readUsages = this.#usages.readerFor(call);

    // When Envoy ends its side, the call ends after the last report has been handled.
    let lastReport = Promise.resolve();
    return {
      message: (bytes) => {
        telemetry.countMessage("received");
        // Copy the bytes: they are decoded later, and the server reuses its buffer once this function returns.
        const usages = readUsages(Buffer.from(bytes));
        lastReport = stream.report(usages).catch((error) => this.#reject(call, error));
        return lastReport;
      },
      ended() {
        lastReport.then(() => call.end());
      },
      closed: stream.close,
    };
  }

  #createQuotaNode(): QuotaNode {
    const { node: serviceNode, timers } = this.#context;
    // Appends this node's claims to the shared log, and reads the entries after a position.
    const log: ClaimLog = async (text, after) => {
      const page = serviceNode.claims(text, after);
      if (await within(scaleTimeout(LOG_TIMEOUT_MS), timers, page)) return page;
      throw new Error(`no answer within ${LOG_TIMEOUT_MS} ms`);
    };

    const { expectedNodes } = serviceNode.configuration;
    return new QuotaNode({ name: this.#nodeName, log, timer: timers, expectedNodes });
  }

  #reject(call: ServerCall, error: unknown): void {
    this.#telemetry.problem(
      "rejected",
      `a quota stream was rejected, so its Envoy gets no limits: ${messageOf(error)}`,
    );
    call.end(statusOf(error, this.#context.unexpected));
  }
}
