// Facts about the process of the application.

import { basename } from "node:path";

/** Returns the variable which shows that the host freezes the process between requests: Lambda, Vercel, Google. */
export function serverlessVariable(): string | undefined {
  return ["AWS_LAMBDA_FUNCTION_NAME", "VERCEL_REGION", "FUNCTION_TARGET"].find(
    (name) => process.env[name],
  );
}

/** `next build` loads each route. It must not publish policies that are not deployed yet. */
export const isBuilding = (): boolean => process.env.NEXT_PHASE === "phase-production-build";

export const historySecret = (): string | undefined =>
  process.env.TIDEGATE_HISTORY_SECRET || undefined;

export const defaultName = (): string =>
  basename(process.cwd())
    .replace(/[^\w.-]/g, "-")
    .slice(0, 64) || "app";

const lastTasks = new Set<() => void>();
const runLastTasks = () => {
  for (const task of lastTasks) task();
};

/** Runs a task when the process has no work left, but not on a signal. Returns a function that cancels it. */
export function beforeExit(task: () => void): () => void {
  // One listener serves all limiters, because Node warns about more than ten.
  if (lastTasks.size === 0) process.on("beforeExit", runLastTasks);
  lastTasks.add(task);
  return () => {
    lastTasks.delete(task);
    if (lastTasks.size === 0) process.off("beforeExit", runLastTasks);
  };
}
