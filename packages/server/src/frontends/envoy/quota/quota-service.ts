// envoy.service.rate_limit_quota.v3.RateLimitQuotaService: Envoy reports its usage, and receives its share of a limit.
// This file handles the gRPC streams. QuotaNode divides the limits, and agrees with other nodes through a log of
// claims.

import { countedKey, show } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import { drawBytes, within } from "tidegate-control/base";
import { type ClaimLog, type QuotaKey, QuotaNode } from "tidegate-envoy-quota";
import type { Caller } from "../../../access/caller.ts";
import { CALLS } from "../../../calls/calls.ts";
import { statusOf } from "../../../net/http2/error-status.ts";
import type { ServerCall, StreamHandler } from "../../../net/http2/method.ts";
import { STATUS } from "../../../net/http2/status.ts";
import type { FrontendContext, GrpcService } from "../../frontend.ts";
import type { EnvoySection, QuotaRule } from "../envoy-settings.ts";
import { QuotaKeys } from "./quota-keys.ts";
import {
  type BucketId,
  type BucketReport,
  nameOf,
  readDomain,
  readReports,
  writeActions,
} from "./quota-messages.ts";
import { matchQuota } from "./quota-rules.ts";
import { QuotaTelemetry } from "./quota-telemetry.ts";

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
  readonly #keys: QuotaKeys;
  readonly #telemetry: QuotaTelemetry;
  #rules: readonly QuotaRule[] = [];
  /** Created for the first stream, so that a service without one does not poll the log. */
  #quotaNode: QuotaNode | undefined;

  constructor(context: FrontendContext, envoy: EnvoySection) {
    this.#context = context;
    this.#keys = new QuotaKeys(context, this.#nodeName);
    this.#telemetry = new QuotaTelemetry(context, () => this.#quotaNode);
    this.reload(envoy);
  }

  reload(envoy: EnvoySection | undefined): void {
    this.#rules = envoy?.quotas ?? [];
    this.#telemetry.setPolicies(this.#rules.map(({ policy }) => policy));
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
      access.identify(call.socket, call.head);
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
      *send(assignments) {
        telemetry.countMessage("sent");
        call.send(yield* writeActions(assignments));
      },
      confirm: (received) => call.confirm(received),
    });

    // The protocol requires the domain only in the first message.
    let domain = "";
    const findDomain = (message: Buffer) => {
      domain ||= readDomain(message);
      return domain;
    };

    let lastReport = Promise.resolve();
    return {
      message: (bytes) => {
        telemetry.countMessage("received");
        // The message is read later, in steps, when the server has reused its bytes.
        const usages = this.#readUsages(call, Buffer.from(bytes), findDomain);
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
    const { node, timers } = this.#context;
    const log: ClaimLog = async (text, after) => {
      const page = node.claims(text, after);
      if (await within(LOG_TIMEOUT_MS, timers, page)) return page;
      throw new Error(`no answer within ${LOG_TIMEOUT_MS} ms`);
    };

    const { expectedNodes } = node.configuration;
    return new QuotaNode({ name: this.#nodeName, log, timer: timers, expectedNodes });
  }

  /** Yields once for each bucket of a message, so that the reader can pause. An invalid bucket yields undefined. */
  *#readUsages(call: ServerCall, message: Buffer, findDomain: (message: Buffer) => string) {
    const domain = findDomain(message);
    // Identify the caller for each message, because a token may be revoked while its stream is open.
    const caller = this.#context.access.identify(call.socket, call.head);

    for (const { id, ...usage } of readReports(message)) {
      if (id === undefined) {
        this.#telemetry.problem(
          "invalid",
          "a quota bucket gets no limit, because its id is empty or not UTF-8",
        );
        yield undefined;
      } else {
        const key = this.#acceptUsage(caller, domain, id, usage);
        yield { ...usage, bucket: nameOf(id), key };
      }
    }
  }

  /**
   * Passes a bucket's usage to the telemetry, and returns its key; undefined if no rule matches.
   * @throws ProblemError if the caller may not check the bucket's policy.
   */
  #acceptUsage(
    caller: Caller,
    domain: string,
    id: BucketId,
    usage: Omit<BucketReport, "id">,
  ): QuotaKey | undefined {
    const match = matchQuota(this.#rules, domain, id);
    if (match === undefined) {
      // The values may be secret or personal, so only the keys are shown.
      const bucket = `domain ${show(domain)} with the entries ${show([...id.keys()].sort().join(", "))}`;
      this.#telemetry.problem(
        "unmatched",
        `a bucket of ${bucket} is not limited: no rule of envoy.quotas matches`,
      );
      return undefined;
    }

    const { access, node } = this.#context;
    access.require(caller, CALLS.check.permission, match.policy);

    const key = countedKey(match.key);
    node.telemetry.quotaReported(match.policy, key, usage);
    if (usage.denied > 0) node.telemetry.denialLog?.addQuota(match.policy, key, usage.denied);
    return this.#keys.create(match.policy, match.key);
  }

  #reject(call: ServerCall, error: unknown): void {
    this.#telemetry.problem(
      "rejected",
      `a quota stream was rejected, so its Envoy gets no limits: ${messageOf(error)}`,
    );
    call.end(statusOf(error, this.#context.unexpected));
  }
}
