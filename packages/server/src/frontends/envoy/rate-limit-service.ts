// envoy.service.ratelimit.v3.RateLimitService. Envoy sends a domain, which selects a set of rules, and descriptors of a
// request, such as [user=42]. It gets a verdict on each. Here, an "rpc" is that exchange, and a "call" is what
// one descriptor asks of the limiter.
//
// An rpc takes these steps. rate-limit-method.ts then sends the response, or handles the error.
//
//   readRequest -> buildCalls -> selectPermittedCalls -> askLimiter -> writeResponse -> the extension, if any

import type { Decision } from "tidegate";
import { MAX_LIST_REQUESTS, requestError, show } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import { andThen, type NowOrLater } from "../../base/now-or-later.ts";
import { ProblemError } from "../../base/problem.ts";
import { describeDecision } from "../../calls/describe-decision.ts";
import type { ServerCall } from "../../net/http2/method.ts";
import { STATUS } from "../../net/http2/status.ts";
import type { FrontendContext, GrpcService } from "../frontend.ts";
import { askLimiter, type DescriptorCall } from "./ask-limiter.ts";
import { chargeDenials } from "./charge-denials.ts";
import { buildCalls } from "./descriptor-calls.ts";
import { toBytes } from "./descriptor-key.ts";
import type { EnvoySection } from "./envoy-settings.ts";
import { LateCosts } from "./late-costs.ts";
import { selectPermittedCalls } from "./permitted-calls.ts";
import { createRateLimitMethod, METHOD } from "./rate-limit-method.ts";
import { QUOTA_MODE, type RateLimitRequest, readRequest } from "./read-request.ts";
import { createMisses, type Misses } from "./reports/misses.ts";
import { RequestReports } from "./reports/request-reports.ts";
import { createRuleTree, type IndexedDomain } from "./rule-tree.ts";
import { StoreTimeouts } from "./store-timeouts.ts";
import {
  type DescriptorStatus,
  type NumberHeaders,
  repeatQuotaMode,
  writeBareResponse,
  writeResponse,
} from "./write-response.ts";

const SERVICE = "envoy.service.ratelimit.v3.RateLimitService";

const ALLOWED: DescriptorStatus = { isDenied: false };
/** Created once, because a stack trace takes longer than a decision. */
const WAITING_FOR_XDS_ERROR = new ProblemError(
  "store-unavailable",
  "No limits have arrived over xDS yet.",
);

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
  /** Whether `chargeDenied` spares the descriptors that had room. */
  readonly chargesOnlyDenials: boolean | undefined;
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
  readonly methods: GrpcService["methods"];

  readonly #context: FrontendContext;
  readonly #isWaitingForXds: () => boolean;
  readonly #extension: ResponseExtension | undefined;
  /** Reports whatever is not limited as Envoy has asked. */
  readonly #misses: Misses;
  /** Has the options of askLimiter(), each with a timeout for the store that fits into a timeout of Envoy. */
  readonly #timeouts: StoreTimeouts;
  readonly #lateCosts: LateCosts;
  #domains: ReadonlyMap<string, IndexedDomain>;

  constructor(context: FrontendContext, envoy: EnvoySection, options: RateLimitServiceOptions) {
    this.#context = context;
    this.#isWaitingForXds = options.isWaitingForXds;
    this.#extension = options.extension;
    this.#domains = indexDomains(envoy, this.#extension);
    this.#misses = createMisses(context);
    this.#lateCosts = new LateCosts(context);
    this.methods = { [METHOD]: createRateLimitMethod(context, this.#misses, this) };

    const reports = new RequestReports(context.node.telemetry);
    this.#timeouts = new StoreTimeouts(context.node, {
      limiter: context.limiter,
      refundFailed: (error) => this.#misses.failedRefund(messageOf(error)),
      report: (unreported, checks) => reports.report(unreported, checks),
    });
  }

  reload(envoy: EnvoySection | undefined): void {
    this.#domains = indexDomains(envoy, this.#extension);
  }

  /**
   * Decides a RateLimitRequest, and returns the encoded response. That is a promise only if the limiter has to wait.
   * @param onRead receives the request, so that a caller can still answer it after an error.
   * @throws if the message is invalid, or the caller lacks the permission.
   */
  respond(
    message: Buffer,
    rpc: Pick<ServerCall, "socket" | "headers" | "timeoutMs">,
    onRead?: (request: RateLimitRequest) => void,
  ): NowOrLater<Buffer> {
    const { access, limiter, tracing } = this.#context;
    const caller = access.identify(rpc.socket, rpc.headers);
    const request = readRequest(message);
    onRead?.(request);
    validateQuotaMode(request);
    const domain = this.#domains.get(request.domain);
    if (domain === undefined) return this.#respondToUnknownDomain(request);

    const calls = buildCalls(request, domain, this.#misses, limiter);
    const permitted = selectPermittedCalls(access, caller, calls, this.#misses);
    requireFewEnough(permitted);
    const needsGuess = domain.chargeDenied === undefined && request.quotaMode < QUOTA_MODE.CHECK;
    const lateCosts = needsGuess ? this.#lateCosts : undefined;
    lateCosts?.markCharges(permitted);

    const finish = this.#extension?.prepare(message);
    const buildResponse = () => {
      const response = repeatQuotaMode(this.#encodeResponse(calls, domain), request.quotaMode);
      return finish ? finish(response, { request, domain, calls }) : response;
    };
    if (permitted.length === 0) return buildResponse();

    const endSpan = tracing?.grpc(`${SERVICE}/${METHOD}`, rpc.headers);
    const options = this.#timeouts.optionsFor(permitted, rpc.timeoutMs);
    const decided = askLimiter(permitted, options);
    const charged = domain.chargesOnlyDenials
      ? andThen(decided, () => chargeDenials(permitted, limiter))
      : decided;
    return andThen(charged, () => {
      lateCosts?.afterDecision(permitted);
      endSpan?.(STATUS.ok, decisionForSpan(permitted));
      return buildResponse();
    });
  }

  #respondToUnknownDomain({ domain, descriptors, quotaMode }: RateLimitRequest): Buffer {
    if (this.#isWaitingForXds()) throw WAITING_FOR_XDS_ERROR;

    this.#misses.unknownDomain(`${show(domain)} is not in envoy.domains or envoy.files`);
    return repeatQuotaMode(writeBareResponse(descriptors.map(() => ALLOWED)), quotaMode);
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

/** Envoy's specification demands an error for these. A caller of Envoy cannot cause them. */
function validateQuotaMode({ quotaMode, descriptors }: RateLimitRequest): void {
  if (quotaMode < QUOTA_MODE.DEFAULT || quotaMode > QUOTA_MODE.CONSUME) {
    throw new ProblemError("invalid-request", `The quota_mode ${quotaMode} is not supported.`);
  }
  if (quotaMode === QUOTA_MODE.CHECK && descriptors.some(({ isRefund }) => isRefund)) {
    throw new ProblemError("invalid-request", "The quota_mode CHECK allows no is_negative_hits.");
  }
}

function requireFewEnough({ length }: readonly DescriptorCall[]): void {
  if (length <= MAX_LIST_REQUESTS) return;
  throw requestError("descriptors", `at most ${MAX_LIST_REQUESTS} with a limit`, length);
}

/** A trace shows one decision for an rpc: its first denial, or else its first decision. */
function decisionForSpan(calls: readonly DescriptorCall[]): Decision | undefined {
  const call = calls.find(({ isDenied }) => isDenied) ?? calls[0];
  return call?.decision;
}

/** Returns the domains by their names as requests spell them: one character for each byte. */
function indexDomains(
  envoy: EnvoySection | undefined,
  extension: ResponseExtension | undefined,
): Map<string, IndexedDomain> {
  const domains = new Map<string, IndexedDomain>();
  for (const [name, domain] of Object.entries(envoy?.domains ?? {})) {
    const tree = createRuleTree(domain.descriptors);
    const chargesOnlyDenials = Boolean(domain.chargeDenied && extension?.chargesOnlyDenials);
    domains.set(toBytes(name), { ...domain, tree, chargesOnlyDenials });
  }
  return domains;
}
