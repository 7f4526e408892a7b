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
