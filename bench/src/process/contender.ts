// Runs one contender in a process of its own, so that contenders share neither heap nor compiled code. The parent
// requests one measurement at a time, so they never run at once.

import { type ChildProcess, fork } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { TRIAL_VARIABLE } from "./trial.ts";

/** Two processes of the same code differ by up to a tenth, in heap layout and compilation. So start each this often. */
export const STARTS = 3;

/** A run starts hundreds of processes, which load the same sources. */
const COMPILE_CACHE = fileURLToPath(new URL("../../../node_modules/.cache/bench", import.meta.url));

/** A process that measures on request. */
export interface Contender {
  readonly name: string;
  /** Runs one measurement. The child defines the format of the result. */
  measure(request?: Readonly<Record<string, unknown>>): Promise<Record<string, number>>;
  stop(): Promise<void>;
}

/** A message from a child. */
export type Answer =
  | { readonly kind: "ready" }
  | { readonly kind: "result"; readonly result: Record<string, number> }
  | { readonly kind: "failed"; readonly message: string };

/** Starts `file` with `args`, and waits until it is ready. */
export async function startContender(
  name: string,
  file: URL,
  args: readonly string[],
  env = process.env,
): Promise<Contender> {
  const child = fork(file, [...args], {
    env: { ...env, NODE_COMPILE_CACHE: COMPILE_CACHE },
    execArgv: ["--conditions=@tidegate/source", "--expose-gc"],
  });
  await answerOf(child, "ready");
  return {
    name,
    async measure(request = {}) {
      const answer = answerOf(child, "result");
      child.send(request);
      return (await answer).result;
    },
    stop() {
      const exited = new Promise<void>((resolve) => child.once("exit", () => resolve()));
      if (child.exitCode !== null || child.signalCode !== null) return Promise.resolve();
      child.kill("SIGKILL");
      return exited;
    },
  };
}

/** Runs the trial of `file` in a process of its own. Throws if the contender fails it, or has none. */
export async function verifyContender(
  name: string,
  file: URL,
  args: readonly string[],
  request: Readonly<Record<string, unknown>> = {},
): Promise<void> {
  const contender = await startContender(name, file, args, {
    ...process.env,
    [TRIAL_VARIABLE]: "1",
  });
  await contender.measure(request).finally(contender.stop);
}

/** Measures all contenders in turn, `rounds` times. Returns their results in the order of the contenders. */
async function interleave(
  contenders: readonly Contender[],
  rounds: number,
  request: Readonly<Record<string, unknown>>,
  roundMs: number,
): Promise<Record<string, number>[][]> {
  const results = contenders.map((): Record<string, number>[] => []);
  const startMs = performance.now();
  for (let round = 0; round < rounds; round += 1) {
    const earlyMs = startMs + round * roundMs - performance.now();
    if (earlyMs > 0) await sleep(earlyMs);

    for (const [index, contender] of contenders.entries()) {
      results[index]!.push(await contender.measure(request));
    }
  }
  return results;
}

/**
 * Starts `file` once for each name, which is its first argument. Measures all in turn, after a trial and a warm-up, and
 * stops them. Returns their results in the order of the names.
 */
export async function measureInTurn(options: {
  readonly file: URL;
  readonly names: readonly string[];
  readonly args: readonly string[];
  readonly rounds: number;
  readonly warmUpRounds?: number;
  /** How often all this is done, each time with new processes. Default: 1. */
  readonly starts?: number;
  /** The time from the start of one round to that of the next, if the contenders are fast enough. Default: 0. */
  readonly roundMs?: number;
  readonly request: Readonly<Record<string, unknown>>;
}): Promise<Record<string, number>[][]> {
  const { file, names, args, rounds, warmUpRounds = 2, starts = 1, roundMs = 0, request } = options;
  for (const name of names) await verifyContender(name, file, [name, ...args]);

  const results = names.map((): Record<string, number>[] => []);
  for (let start = 0; start < starts; start += 1) {
    const contenders: Contender[] = [];
    try {
      for (const name of names) contenders.push(await startContender(name, file, [name, ...args]));
      await interleave(contenders, warmUpRounds, request, roundMs);
      const measured = await interleave(contenders, rounds, request, roundMs);
      for (const [index, own] of measured.entries()) results[index]!.push(...own);
    } finally {
      await Promise.all(contenders.map((contender) => contender.stop()));
    }
  }
  return results;
}

function answerOf<K extends Answer["kind"]>(
  child: ChildProcess,
  kind: K,
): Promise<Extract<Answer, { kind: K }>> {
  return new Promise((resolve, reject) => {
    const onMessage = (answer: Answer) => {
      done();
      if (answer.kind === kind) resolve(answer as Extract<Answer, { kind: K }>);
      else reject(new Error(answer.kind === "failed" ? answer.message : `got ${answer.kind}`));
    };
    const onExit = (code: number | null) => {
      done();
      reject(new Error(`${child.spawnargs.join(" ")} ended with ${code}`));
    };
    const done = () => {
      child.off("message", onMessage);
      child.off("exit", onExit);
    };
    child.on("message", onMessage);
    child.on("exit", onExit);
  });
}
