// The options of `tidegate load`, checked and read.

import type { CheckRequest } from "tidegate";
import { describeProblem, parseDuration } from "tidegate/validation";
import { attempt, redactText } from "tidegate-schema";
import { readUrl } from "../ask-service.ts";
import { UsageError } from "../context.ts";
import { GOAL_FORM, type Goal, parseGoal } from "./goals.ts";
import type { TrafficPlan } from "./traffic.ts";

/** The options as they are written. */
export interface LoadArguments {
  /** Empty for the default policy. */
  readonly policy: string;
  readonly url?: readonly string[];
  readonly rate: number;
  readonly requests?: number;
  readonly duration?: string;
  readonly concurrency: number;
  readonly connections?: number;
  readonly keys: number;
  /** Percentage of the requests that go to the first key. */
  readonly hot: number;
  readonly cost?: number;
  readonly goal?: readonly string[];
  readonly json?: boolean;
}

const DEFAULT_URL = "grpc://127.0.0.1:8081";
const DEFAULT_DURATION = "10s";

/** Returns the traffic to send. It ends by time, by number, or by the first of both. */
export function planOf(options: LoadArguments): TrafficPlan {
  const { rate, concurrency, requests = Number.POSITIVE_INFINITY } = options;
  const isEndless = options.requests === undefined && options.duration === undefined;
  const duration = isEndless ? DEFAULT_DURATION : options.duration;
  if (duration === undefined) {
    return { rate, concurrency, requests, durationMs: Number.POSITIVE_INFINITY };
  }
  const durationMs = attempt(
    () => parseDuration("--duration", duration),
    (problem) => misused(describeProblem(problem)),
  )!;
  const due = Math.max(Math.round((rate * durationMs) / 1_000), 1);
  return { rate, concurrency, requests: Math.min(requests, due), durationMs };
}

/** Returns the addresses of the services. */
export function urlsOf(options: LoadArguments): readonly URL[] {
  const urls = (options.url ?? [DEFAULT_URL]).map((text) => {
    const url = readUrl(text, /^(grpc|http)s?:$/);
    if (url !== undefined) return url;
    const right = `an address such as ${DEFAULT_URL} or http://127.0.0.1:8080, without user or password`;
    return misused(`--url must be ${right}, got "${redactText(text)}"`);
  });
  if (
    options.connections !== undefined &&
    urls.some(({ protocol }) => protocol.startsWith("http"))
  ) {
    misused(
      "--connections is for gRPC: over HTTP each request in flight has a connection of its own",
    );
  }
  return urls;
}

/** Returns the goals. Without one for errors there must be none. */
export function goalsOf({ goal = [] }: LoadArguments): readonly Goal[] {
  const texts = goal.some((text) => text.startsWith("errors=")) ? goal : ["errors=0", ...goal];
  return texts.map((text) => {
    return parseGoal(text) ?? misused(`--goal must be ${GOAL_FORM}, got ${JSON.stringify(text)}`);
  });
}

/** Creates the source of requests. Their keys are drawn by chance, so that each key reaches every service. */
export function createRequests(
  { policy, cost, keys, hot }: LoadArguments,
  random: () => number = Math.random,
): () => CheckRequest {
  return () => {
    const index = 100 * random() < hot ? 0 : Math.floor(keys * random());
    return { policy: policy || undefined, cost, key: `load:${index + 1}` };
  };
}

function misused(message: string): never {
  throw new UsageError(message);
}
