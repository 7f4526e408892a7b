// `tidegate demo`: several nodes send requests to one limit at once, wait as long as the last denial says, and try
// again. It compares the admitted requests with the limit, and fails if they differ.

import { randomUUID } from "node:crypto";
import { type Decision, type Limit, type Limiter, TidegateError, tokenBucket } from "tidegate";
import { redactRedisUrl } from "tidegate/validation";
import { systemTimers, type Timers } from "../runtime/timers.ts";
import { sayDuration, sayLimit, sayNumber } from "../words.ts";
import { CommandError, type Context, EXIT } from "./context.ts";
import { closeNodes, openNodes } from "./demo-nodes.ts";
import { type Round, sayAnswer, sayResult, wasKept } from "./demo-report.ts";
import { createPaint, type Paint } from "./paint.ts";

export interface DemoOptions {
  /** The address of a Redis. Default: the nodes share this process' memory. */
  readonly redis?: string;
  readonly nodes: number;
  readonly requests: number;
  readonly capacity: number;
  /** A rate, such as "1/s". */
  readonly refill: string;
}

/** The policy that the nodes share. */
const POLICY = "demo";
/** The maximum for a policy. Redis may need so long for the whole burst; an application should not wait so long. */
const DEADLINE = "1s";
/** The demo ends early if the wait would be longer. */
const WAIT_MS_MAX = 15_000;
/** Timers may fire early by this much. */
const TIMER_EARLY_MS = 2;

/** Runs the demo. Returns 0 if the limit was kept, or else 1. Throws if the demo cannot run. */
export async function demo(
  options: DemoOptions,
  context: Context,
  timers: Timers = systemTimers,
): Promise<number> {
  const { stdout, environment } = context;
  const paint = createPaint(stdout, environment);
  let limiters: Limiter[] = [];
  try {
    const limit = createLimit(options);
    const policy = { limits: [limit], deadline: DEADLINE, onStoreFailure: "deny" as const };
    limiters = await openNodes(options, { [POLICY]: policy }, timers);
    stdout.write(`\n${introduce(options, limit, paint)}\n\n`);
    const stage = { limit, limiters, timers, paint, write: (text: string) => stdout.write(text) };
    const rounds = await play(stage, options.requests);
    requireAnswers(rounds);
    stdout.write(sayResult(rounds, limit, paint));
    return wasKept(rounds, limit) ? EXIT.ok : EXIT.failed;
  } finally {
    await closeNodes(limiters, timers);
  }
}

/**
 * Requires an answer from Redis to every check, because the result would otherwise say nothing about the limit.
 * @throws CommandError if an answer is missing.
 */
function requireAnswers(rounds: readonly Round[]): void {
  const answers = rounds.flatMap((round) => round.answers);
  const missing = answers.filter(({ decision }) => decision.source === "fail-closed").length;
  if (missing === 0) return;
  const of = `${sayNumber(missing)} of ${sayNumber(answers.length)} checks`;
  throw new CommandError(
    `Redis did not answer ${of} within ${DEADLINE}, so the limit cannot be verified.\n` +
      "Send fewer with --requests, or use a Redis that is up.",
  );
}

function createLimit({ capacity, refill }: DemoOptions): Limit {
  try {
    return tokenBucket({ capacity, refill });
  } catch (error) {
    if (!(error instanceof TidegateError)) throw error;
    throw new CommandError(`--${error.message}`);
  }
}

function introduce({ nodes, requests, redis }: DemoOptions, limit: Limit, paint: Paint): string {
  const who = nodes === 1 ? "One node sends" : `${nodes} nodes send`;
  const burst = requests === 1 ? "one request" : `${sayNumber(requests)} requests at once`;
  const store = redis === undefined ? "in memory" : `in ${redactRedisUrl(redis)}`;
  return `  ${paint("bold", `${who} ${burst}.`)} The limit: ${sayLimit(limit)}, counted ${store}.`;
}

interface Stage {
  readonly limit: Limit;
  readonly limiters: readonly Limiter[];
  readonly timers: Timers;
  readonly paint: Paint;
  write(text: string): unknown;
}

/** Runs the burst. If a request was denied, waits and runs a second round with one request per node. */
async function play(stage: Stage, requests: number): Promise<Round[]> {
  const { limiters, timers, write, paint } = stage;
  // A new key for each run, because a shared Redis may still have the counts of the last one.
  const key = `demo:${randomUUID()}`;
  const first = await ask(stage, key, requests);
  const retryMs = lastRetryMs(first.answers);
  if (retryMs === undefined) return [first];
  if (retryMs > WAIT_MS_MAX) {
    write(`\n  ${paint("dim", `One more would be admitted in ${sayDuration(retryMs)}.`)}\n`);
    return [first];
  }
  write(
    `\n  ${paint("dim", `Waiting ${sayDuration(retryMs)}, the retry time of the last denial …`)}\n\n`,
  );
  await new Promise<void>((resolve) => {
    timers.after(retryMs + TIMER_EARLY_MS, resolve);
  });
  return [first, await ask(stage, key, limiters.length)];
}

/** Sends all requests at once, from each node in turn, and prints each decision when it arrives. */
async function ask(stage: Stage, key: string, requests: number): Promise<Round> {
  const { limiters, timers, write, paint } = stage;
  const answers: { node: number; decision: Decision }[] = [];
  const startMs = timers.now();
  const all = Array.from({ length: requests }, async (_, index) => {
    const node = index % limiters.length;
    const decision = await limiters[node]!.check({ policy: POLICY, key });
    answers.push({ node, decision });
    write(`  ${sayAnswer(node, limiters.length, decision, paint)}\n`);
  });
  await Promise.all(all);
  return { answers, startMs, endMs: timers.now() };
}

function lastRetryMs(answers: Round["answers"]): number | undefined {
  const denied = answers.findLast(({ decision }) => !decision.allowed);
  return denied?.decision.retryAfterMs ?? undefined;
}
