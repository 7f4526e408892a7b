// envoy.service.ratelimit.v3.RateLimitService. After a gRPC error, Envoy allows the request by default. So only a wrong
// token or permission gets one, and a call before the first limits of xDS. Any fault that Envoy's client could cause is
// answered with a denial.

import {
  DEFAULT_TIMEOUT_MS,
  MAX_LIST_REQUESTS,
  MAX_TIMEOUT_MS,
  requestError,
  show,
} from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import { withDefaultTimeout } from "tidegate/internal/service";
import type { Caller } from "../../access/caller.ts";
import { andThen, type NowOrLater } from "../../base/now-or-later.ts";
import { ProblemError } from "../../base/problem.ts";
import { CALLS, describeDecision } from "../../calls/calls.ts";
import { statusOf } from "../../net/http2/error-status.ts";
import type { ServerCall } from "../../net/http2/method.ts";
import { STATUS } from "../../net/http2/status.ts";
import { by } from "../../telemetry/exposition.ts";
import { seldom } from "../../telemetry/fault-log.ts";
import type { FrontendContext, GrpcService } from "../frontend.ts";
import { type AskOptions, askLimiter, countSteps, type DescriptorCall } from "./ask-limiter.ts";
import { toBytes } from "./descriptor-key.ts";
import type { EnvoySection } from "./envoy-settings.ts";
import { buildQuestions, type IndexedDomain } from "./descriptor-calls.ts";
import { type RateLimitRequest, readRequest } from "./read-request.ts";
import { RequestReports } from "./request-reports.ts";
import { createRuleTree } from "./rule-tree.ts";
import { createUnmatchedReport } from "./unmatched.ts";
import { type DescriptorStatus, type NumberHeaders, writeResponse } from "./write-response.ts";

const SERVICE = "envoy.service.ratelimit.v3.RateLimitService";
const METHOD = "ShouldRateLimit";
const STORE_SHARE = 0.8;
const ALLOWED: DescriptorStatus = { isDenied: false };
const DENIED: DescriptorStatus = { isDenied: true };
/** Created once, because a stack trace takes longer than a decision. */
const NO_LIMITS = new ProblemError("store-unavailable", "No limits have arrived over xDS yet.");

/** A request with a question for each descriptor that has a limit. */
export interface AnsweredRequest {
  readonly request: RateLimitRequest;
  readonly domain: IndexedDomain;
  readonly calls: readonly (DescriptorCall | undefined)[];
}

export class RateLimitService implements GrpcService {
  /** Receives each message of a known domain. Its result may change the response, or throw a ProblemError. */
  extension?: (message: Buffer) => (response: Buffer, answered: AnsweredRequest) => Buffer;
  numberHeaders: NumberHeaders | undefined;
  /** Whether a control plane has yet to send its first limits. */
  lacksLimits = () => false;
  readonly name = SERVICE;
  readonly protoFile = "envoy/service/ratelimit/v3/rls.proto";
  readonly methods: GrpcService["methods"];
  #domains: ReadonlyMap<string, IndexedDomain>;
  readonly #context: FrontendContext;
  readonly #misses: ReturnType<typeof createMisses>;
  readonly #askOptions: AskOptions;
  readonly #byTimeout = new Map<number, AskOptions>();
  readonly #observe: (durationMs: number) => void;

  constructor(context: FrontendContext, envoy: EnvoySection) {
    const { handle, rejected, fallback } = this;
    this.methods = { [METHOD]: { kind: "unary", handle, rejected, fallback } };
    this.#domains = indexDomains(envoy);
    this.#context = context;
    this.#misses = createMisses(context);
    const { report } = new RequestReports(context.node.telemetry);
    this.#askOptions = { limiter: context.limiter, refundFailed: this.#refundFailed, report };
    this.#observe = context.metrics.timer("grpc", METHOD);
  }

  reload(envoy: EnvoySection | undefined): void {
    this.#domains = indexDomains(envoy);
  }

  readonly rejected = (reason: string) => this.#misses.rejected(reason);

  readonly handle = (message: Buffer, call: ServerCall): void => {
    const { timers } = this.#context;
    const startedMs = timers.now();
    const reply = (response: Buffer) => {
      call.reply(response);
      this.#observe(timers.now() - startedMs);
    };
    const fail = (error: unknown) => {
      if (!(error instanceof ProblemError)) return reply(this.fallback(messageOf(error)));
      this.rejected(error.message);
      call.end(statusOf(error, this.#context.unexpected));
      this.#observe(timers.now() - startedMs);
    };
    try {
      const response = this.respond(message, call);
      if (response instanceof Promise) response.then(reply).catch(fail);
      else reply(response);
    } catch (error) {
      fail(error);
    }
  };

  readonly fallback = (reason: string): Buffer => {
    this.#misses.error(reason);
    return writeResponse([DENIED], false);
  };

  /** @throws if the message is invalid, or the caller lacks the permission. */
  respond(
    message: Buffer,
    call: Pick<ServerCall, "socket" | "head" | "metadata">,
  ): NowOrLater<Buffer> {
    const { access, limiter, tracing } = this.#context;
    const caller = access.identify(call.socket, call.head);
    const request = readRequest(message);
    const domain = this.#domains.get(request.domain);
    if (domain === undefined) {
      if (this.lacksLimits()) throw NO_LIMITS;
      this.#misses.unknownDomain(`${show(request.domain)} is not in envoy.domains or envoy.files`);
      return writeResponse(
        request.descriptors.map(() => ALLOWED),
        false,
      );
    }
    const questions = buildQuestions(request, domain, this.#misses, limiter);
    const asked = questions.filter(
      (question): question is DescriptorCall =>
        question !== undefined && this.#mayAsk(caller, question),
    );
    if (asked.length > MAX_LIST_REQUESTS)
      throw requestError("descriptors", `at most ${MAX_LIST_REQUESTS} with a limit`, asked.length);
    const finish = this.extension?.(message);
    const write = () => {
      const response = writeResponse(
        questions.map(this.#statusOf),
        domain.headers !== false,
        this.numberHeaders,
      );
      return finish ? finish(response, { request, domain, calls: questions }) : response;
    };
    if (asked.length === 0) return write();
    const endSpan = tracing?.grpc(`${SERVICE}/${METHOD}`, call.metadata);
    const options = this.#optionsFor(asked, call.head.timeoutMs ?? 0);
    return andThen(askLimiter(asked, options), () => {
      endSpan?.(STATUS.ok, (asked.find(({ isDenied }) => isDenied) ?? asked[0]!).decision);
      return write();
    });
  }

  /** The store gets most of the caller's timeout, but at least 50 ms, so that no caller can force a fail-open. */
  #optionsFor(asked: readonly DescriptorCall[], callerMs: number): AskOptions {
    if (!this.#context.node.isShared) return this.#askOptions;
    const stepMs = callerMs / countSteps(asked, this.#context.limiter);
    // In steps of 10 ms, because each timeout has a circuit.
    const timeoutMs = Math.min(10 * Math.floor((STORE_SHARE * stepMs) / 10), MAX_TIMEOUT_MS);
    if (timeoutMs <= DEFAULT_TIMEOUT_MS) return this.#askOptions;
    if (!this.#byTimeout.has(timeoutMs)) {
      const limiter = withDefaultTimeout(this.#context.limiter, timeoutMs);
      this.#byTimeout.set(timeoutMs, { ...this.#askOptions, limiter });
    }
    return this.#byTimeout.get(timeoutMs)!;
  }

  /**
   * A refund without the permission is left out, so that the checks beside it are still decided.
   * @throws ProblemError if the caller may not check.
   */
  #mayAsk(caller: Caller, { kind, request }: DescriptorCall): boolean {
    try {
      const { permission } = CALLS[kind === "charge" ? "check" : kind];
      this.#context.access.require(caller, permission, request.policy);
      return true;
    } catch (error) {
      if (kind !== "refund") throw error;
      this.#refundFailed(error);
      return false;
    }
  }

  readonly #refundFailed = (error: unknown) => this.#misses.refund(messageOf(error));

  readonly #statusOf = (question: DescriptorCall | undefined): DescriptorStatus => {
    if (question === undefined) return ALLOWED;
    const { limiter, node } = this.#context;
    const { isDenied, decision, request } = question;
    // A reload may have removed the policy during the call.
    if (decision === undefined || !node.control.policies.byName.has(request.policy))
      return { isDenied };
    return { isDenied, decision, description: describeDecision(limiter, decision, request) };
  };
}

function indexDomains(envoy: EnvoySection | undefined): Map<string, IndexedDomain> {
  return new Map(
    Object.entries(envoy?.domains ?? {}).map(([name, domain]) => [
      toBytes(name),
      { ...domain, tree: createRuleTree(domain.descriptors) },
    ]),
  );
}

/** Counts and logs the calls that are not limited as Envoy asks. */
function createMisses(context: FrontendContext) {
  const { metrics, timers, logger, node } = context;
  const counts: Record<string, number> = {};
  metrics.add(() => [
    {
      name: "rate_limiter_envoy_misses_total",
      help: "Calls or descriptors of Envoy that were not counted as they asked, by reason.",
      samples: by("reason", counts),
    },
  ]);
  const counter = (label: string) => {
    counts[label] = 0;
    return () => {
      counts[label]! += 1;
    };
  };
  /** A mistake in the configuration, which the dashboard shows. */
  const problem = (label: string, message: string) => {
    const count = counter(label);
    return (reason: string) => {
      count();
      node.control.problems.recur("envoy", label, `${message}: ${reason}`);
    };
  };
  const warning = (label: string, message: string) => {
    const count = counter(label);
    const log = seldom(timers, (reason: string, leftOut) =>
      logger.warn({ reason, leftOut }, message),
    );
    return (reason: string) => {
      count();
      log(reason);
    };
  };
  const countUnmatched = counter("no-rule");
  const reportUnmatched = createUnmatchedReport(context);
  return {
    noRule(...descriptor: Parameters<typeof reportUnmatched>) {
      countUnmatched();
      reportUnmatched(...descriptor);
    },
    rejected: problem(
      "rejected",
      "a call from Envoy was rejected, so Envoy allows the request unless it has failure_mode_deny",
    ),
    refund: warning("refund", "could not refund units for Envoy"),
    unknownDomain: problem(
      "unknown-domain",
      "Envoy sent an unknown domain; its requests are not limited",
    ),
    ignoredOverride: warning(
      "ignored-override",
      "ignored a limit override from Envoy; the configured rules apply",
    ),
    error: warning("error", "denied a call from Envoy that could not be decided"),
  };
}
