// envoy.service.ratelimit.v3.RateLimitService. It answers errors by policy, and never with a gRPC status: after such a
// status, Envoy admits the request by default.

import { messageOf, show } from "tidegate/validation";
import type { Configuration } from "../../configuration.ts";
import type { ServerCall } from "../../rpc/method.ts";
import { STATUS } from "../../rpc/status.ts";
import { seldom } from "../../telemetry/fault-log.ts";
import { admitsUndecided } from "../door-policies.ts";
import type { GrpcDoor, GrpcDoorOptions } from "../grpc-door.ts";
import { askLimiter, chargeDenied, type Fail, type Question } from "./ask-limiter.ts";
import { toBytes } from "./descriptor-key.ts";
import { type IndexedDomain, questionsOf } from "./questions.ts";
import { readRequest } from "./read-request.ts";
import { createRuleTree } from "./rule-tree.ts";
import { type Status, writeResponse } from "./write-response.ts";

const SERVICE = "envoy.service.ratelimit.v3.RateLimitService";
const METHOD = "ShouldRateLimit";
const ADMITTED: Status = { isDenied: false };
const DENIED: Status = { isDenied: true };

export function createRateLimitDoor(options: GrpcDoorOptions): GrpcDoor {
  const service = new RateLimitService(options);
  return {
    service: SERVICE,
    protoFile: "envoy/service/ratelimit/v3/rls.proto",
    methods: [[`/${SERVICE}/${METHOD}`, { kind: "unary", handle: service.handle }]],
    update(configuration) {
      service.domains = indexDomains(configuration);
    },
  };
}

class RateLimitService {
  domains: ReadonlyMap<string, IndexedDomain>;
  readonly #options: GrpcDoorOptions;
  readonly #misses: ReturnType<typeof createMisses>;
  readonly #observe: (durationMs: number) => void;

  constructor(options: GrpcDoorOptions) {
    this.domains = indexDomains(options.configuration);
    this.#options = options;
    this.#misses = createMisses(options);
    this.#observe = options.telemetry.timer("grpc", METHOD);
  }

  readonly handle = async (message: Buffer, call: ServerCall): Promise<void> => {
    const { timers } = this.#options;
    const startedMs = timers.now();
    let response: Buffer;
    try {
      response = await this.#respond(message, call);
    } catch (error) {
      // A message that cannot be read has no policy.
      this.#misses.error(messageOf(error));
      response = writeResponse([DENIED], false);
    }
    this.#observe(timers.now() - startedMs);
    call.reply(response);
  };

  async #respond(message: Buffer, call: ServerCall): Promise<Buffer> {
    const { limiter, tracing } = this.#options;
    const request = readRequest(message);
    const domain = this.domains.get(request.domain);
    if (domain === undefined) {
      this.#misses.unknownDomain(`envoy.domains and envoy.files lack ${show(request.domain)}`);
      return writeResponse(
        request.descriptors.map(() => ADMITTED),
        false,
      );
    }
    const questions = questionsOf(request, domain, this.#misses, limiter);
    const asked = this.#authorize(
      call,
      questions.filter((one) => one !== undefined),
    );
    if (asked.length > 0) {
      const endSpan = tracing?.grpc(`${SERVICE}/${METHOD}`, call.metadata);
      await askLimiter(limiter, asked, this.#fail);
      if (domain.chargeDenied === true) {
        await chargeDenied(limiter, asked).catch((error: unknown) => this.#fail([], error));
      }
      endSpan?.(STATUS.ok, (asked.find(({ isDenied }) => isDenied) ?? asked[0]!).decision);
    }
    return writeResponse(questions.map(this.#statusOf), domain.headers !== false);
  }

  /** Returns the questions that the caller may ask, and answers the others. Returns none if that denies the request. */
  #authorize({ socket, head }: ServerCall, questions: readonly Question[]): Question[] {
    const { access } = this.#options;
    let isDenied = false;
    const permitted = questions.filter((question) => {
      try {
        const right = question.kind === "refund" ? "hold" : "check";
        access.require(access.identify(socket, head), right, question.request);
        return true;
      } catch (error) {
        this.#fail([question], error);
        isDenied ||= question.isDenied;
        return false;
      }
    });
    return isDenied ? [] : permitted;
  }

  readonly #fail: Fail = (questions, error) => {
    this.#misses.error(messageOf(error));
    for (const question of questions) {
      const policy = this.#options.policies.byName.get(question.request.policy);
      question.isDenied ||= !admitsUndecided(policy?.options) && question.kind !== "refund";
    }
  };

  readonly #statusOf = (question: Question | undefined): Status => {
    if (question === undefined) return ADMITTED;
    const { limiter, policies } = this.#options;
    const { isDenied, decision, request, hasNoUnits = false } = question;
    // A reload may have removed the policy during the call.
    if (decision === undefined || !policies.byName.has(request.policy))
      return { isDenied, hasNoUnits };
    return {
      isDenied,
      decision,
      description: limiter.describe(request.policy, request.key, request.ownLimits),
    };
  };
}

function indexDomains({ envoy }: Configuration): Map<string, IndexedDomain> {
  return new Map(
    Object.entries(envoy?.domains ?? {}).map(([name, domain]) => [
      toBytes(name),
      { ...domain, tree: createRuleTree(domain.descriptors) },
    ]),
  );
}

/** Counts and logs the calls that are not limited as Envoy asks. */
function createMisses({ telemetry: { envoyMisses: counts }, timers, logger }: GrpcDoorOptions) {
  const counter = (label: string) => {
    counts.set(label, 0);
    return () => void counts.set(label, counts.get(label)! + 1);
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
  return {
    noRule: counter("no-rule"),
    unknownDomain: warning(
      "unknown-domain",
      "Envoy sent an unknown domain; its requests are not limited",
    ),
    ignoredOverride: warning(
      "ignored-override",
      "ignored a limit override of Envoy; the rules decide",
    ),
    error: warning("error", "could not decide a call of Envoy"),
  };
}
