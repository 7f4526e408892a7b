// envoy.service.ratelimit.v3.RateLimitService. Envoy sends a domain, which selects a set of rules, and descriptors of a
// request, such as [user=42]. It gets a verdict on each. Here, an "rpc" is that exchange, and a "call" is what
// one descriptor asks of the limiter.
//
// After a gRPC error, Envoy allows the request by default. So any fault that Envoy's client could cause is answered
// with a denial. Only a ProblemError becomes a gRPC error: a wrong token or permission, or an rpc that comes before a
// control plane has sent its limits (xDS).

import type { Decision } from "tidegate";
import { MAX_LIST_REQUESTS, requestError, show } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import type { Caller } from "../../access/caller.ts";
import { andThen, type NowOrLater } from "../../base/now-or-later.ts";
import { ProblemError } from "../../base/problem.ts";
import { CALLS, describeDecision } from "../../calls/calls.ts";
import { statusOf } from "../../net/http2/error-status.ts";
import type { ServerCall } from "../../net/http2/method.ts";
import { STATUS } from "../../net/http2/status.ts";
import type { FrontendContext, GrpcService } from "../frontend.ts";
import { askLimiter, type DescriptorCall } from "./ask-limiter.ts";
import { buildCalls } from "./descriptor-calls.ts";
import { toBytes } from "./descriptor-key.ts";
import type { EnvoySection } from "./envoy-settings.ts";
import { type RateLimitRequest, readRequest } from "./read-request.ts";
import { createMisses, type Misses } from "./reports/misses.ts";
import { RequestReports } from "./reports/request-reports.ts";
import { createRuleTree, type IndexedDomain } from "./rule-tree.ts";
import { StoreTimeouts } from "./store-timeouts.ts";
import {
  type DescriptorStatus,
  type NumberHeaders,
  writeBareResponse,
  writeResponse,
} from "./write-response.ts";

const SERVICE = "envoy.service.ratelimit.v3.RateLimitService";
const METHOD = "ShouldRateLimit";

const ALLOWED: DescriptorStatus = { isDenied: false };
const DENIED: DescriptorStatus = { isDenied: true };
/** Created once, because a stack trace takes longer than a decision. */
const NO_LIMITS = new ProblemError("store-unavailable", "No limits have arrived over xDS yet.");

/** A request after the limiter has decided it. */
export interface AnsweredRequest {
  readonly request: RateLimitRequest;
  readonly domain: IndexedDomain;
  /** By descriptor; undefined for one without a limit. */
  readonly calls: readonly (DescriptorCall | undefined)[];
}

/** Returns the response to send instead of the given one. It may throw a ProblemError. */
type FinishResponse = (response: Buffer, answered: AnsweredRequest) => Buffer;

/** Changes the responses. With it, `tidegate ratelimit` imitates envoyproxy/ratelimit. */
export interface ResponseExtension {
  readonly numberHeaders: NumberHeaders | undefined;
  /** Receives each message of a known domain before it is decided, because the bytes are valid only until then. */
  prepare(message: Buffer): FinishResponse;
}

interface RateLimitServiceOptions {
  /** Whether a control plane has yet to send its first limits. */
  readonly isWaitingForXds: () => boolean;
  readonly extension: ResponseExtension | undefined;
}

export class RateLimitService implements GrpcService {
  readonly name = SERVICE;
  readonly protoFile = "envoy/service/ratelimit/v3/rls.proto";
  readonly methods: GrpcService["methods"] = {
    [METHOD]: {
      kind: "unary",
      handle: (message, rpc) => this.#handle(message, rpc),
      rejected: (reason) => this.#misses.rejected(reason),
      fallback: (reason) => this.#denyUndecided(reason),
    },
  };

  readonly #context: FrontendContext;
  readonly #isWaitingForXds: () => boolean;
  readonly #extension: ResponseExtension | undefined;
  /** Reports whatever is not limited as Envoy has asked. */
  readonly #misses: Misses;
  readonly #timeouts: StoreTimeouts;
  readonly #observeDuration: (durationMs: number) => void;
  #domains: ReadonlyMap<string, IndexedDomain>;

  constructor(context: FrontendContext, envoy: EnvoySection, options: RateLimitServiceOptions) {
    this.#context = context;
    this.#isWaitingForXds = options.isWaitingForXds;
    this.#extension = options.extension;
    this.#domains = indexDomains(envoy);
    this.#misses = createMisses(context);
    this.#observeDuration = context.metrics.timer("grpc", METHOD);

    const reports = new RequestReports(context.node.telemetry);
    this.#timeouts = new StoreTimeouts(context.node, {
      limiter: context.limiter,
      refundFailed: (error) => this.#misses.failedRefund(messageOf(error)),
      report: (unreported, checks) => reports.report(unreported, checks),
    });
  }

  reload(envoy: EnvoySection | undefined): void {
    this.#domains = indexDomains(envoy);
  }

  /**
   * Decides a RateLimitRequest, and returns the encoded response.
   * @throws if the message is invalid, or the caller lacks the permission.
   */
  respond(
    message: Buffer,
    rpc: Pick<ServerCall, "socket" | "head" | "metadata">,
  ): NowOrLater<Buffer> {
    const { access, limiter, tracing } = this.#context;
    const caller = access.identify(rpc.socket, rpc.head);
    const request = readRequest(message);
    const domain = this.#domains.get(request.domain);
    if (domain === undefined) return this.#respondToUnknownDomain(request);

    const calls = buildCalls(request, domain, this.#misses, limiter);
    const permitted = this.#authorize(caller, calls);

    const finish = this.#extension?.prepare(message);
    const write = () => {
      const response = this.#encodeResponse(calls, domain);
      return finish ? finish(response, { request, domain, calls }) : response;
    };
    if (permitted.length === 0) return write();

    const endSpan = tracing?.grpc(`${SERVICE}/${METHOD}`, rpc.metadata);
    const options = this.#timeouts.optionsFor(permitted, rpc.head.timeoutMs ?? 0);
    return andThen(askLimiter(permitted, options), () => {
      endSpan?.(STATUS.ok, decisionForSpan(permitted));
      return write();
    });
  }

  #handle(message: Buffer, rpc: ServerCall): void {
    const { timers, unexpected } = this.#context;
    const startedMs = timers.now();

    const reply = (response: Buffer) => {
      rpc.reply(response);
      this.#observeDuration(timers.now() - startedMs);
    };
    const fail = (error: unknown) => {
      if (!(error instanceof ProblemError)) return reply(this.#denyUndecided(messageOf(error)));
      this.#misses.rejected(error.message);
      rpc.end(statusOf(error, unexpected));
      this.#observeDuration(timers.now() - startedMs);
    };

    // No `await`: a decision from memory is sent without a promise.
    try {
      const response = this.respond(message, rpc);
      if (response instanceof Promise) response.then(reply).catch(fail);
      else reply(response);
    } catch (error) {
      fail(error);
    }
  }

  #denyUndecided(reason: string): Buffer {
    this.#misses.undecided(reason);
    return writeBareResponse([DENIED]);
  }

  #respondToUnknownDomain({ domain, descriptors }: RateLimitRequest): Buffer {
    if (this.#isWaitingForXds()) throw NO_LIMITS;

    this.#misses.unknownDomain(`${show(domain)} is not in envoy.domains or envoy.files`);
    return writeBareResponse(descriptors.map(() => ALLOWED));
  }

  /**
   * Returns the calls to run. A refund without the permission is left out, so that the checks beside it are decided.
   * @throws ProblemError if the caller may not check, and TidegateError if there are too many calls.
   */
  #authorize(caller: Caller, calls: AnsweredRequest["calls"]): DescriptorCall[] {
    const permitted: DescriptorCall[] = [];
    for (const call of calls) {
      if (call === undefined) continue;
      const { permission } = CALLS[call.kind === "charge" ? "check" : call.kind];
      try {
        this.#context.access.require(caller, permission, call.request.policy);
        permitted.push(call);
      } catch (error) {
        if (call.kind !== "refund") throw error;
        this.#misses.failedRefund(messageOf(error));
      }
    }

    if (permitted.length > MAX_LIST_REQUESTS) {
      throw requestError(
        "descriptors",
        `at most ${MAX_LIST_REQUESTS} with a limit`,
        permitted.length,
      );
    }
    return permitted;
  }

  #encodeResponse(calls: AnsweredRequest["calls"], domain: IndexedDomain): Buffer {
    const sendsLimitHeaders = domain.headers !== false;
    return writeResponse(
      calls.map(this.#toStatus),
      sendsLimitHeaders,
      this.#extension?.numberHeaders,
    );
  }

  readonly #toStatus = (call: DescriptorCall | undefined): DescriptorStatus => {
    if (call === undefined) return ALLOWED;

    const { limiter, node } = this.#context;
    const { isDenied, decision, request } = call;
    // A reload may have removed the policy during the call.
    if (decision === undefined || !node.control.policies.byName.has(request.policy)) {
      return { isDenied };
    }
    return { isDenied, decision, description: describeDecision(limiter, decision, request) };
  };
}

/** A trace shows one decision for an rpc: its first denial, or else its first decision. */
function decisionForSpan(calls: readonly DescriptorCall[]): Decision | undefined {
  const call = calls.find(({ isDenied }) => isDenied) ?? calls[0];
  return call?.decision;
}

/** Returns the domains by their names as requests spell them: one character for each byte. */
function indexDomains(envoy: EnvoySection | undefined): Map<string, IndexedDomain> {
  const domains = new Map<string, IndexedDomain>();
  for (const [name, domain] of Object.entries(envoy?.domains ?? {})) {
    domains.set(toBytes(name), { ...domain, tree: createRuleTree(domain.descriptors) });
  }
  return domains;
}
