// A service whose policy "api" has plans. A plan is another set of limits for a policy, and a key keeps its counts when
// its plan changes. A limit with a unit counts only costs in that unit.

import type { TestContext } from "vitest";
import { runHere } from "../cli/support.ts";
import { adminOf } from "./admin/support.ts";
import { serveFiles } from "./envoy/support.ts";

const centuryLimit = (name: string, limit: number, unit?: string) => {
  return { algorithm: "fixed-window", window: "36500d", name, limit, unit };
};
export const API = {
  limits: [centuryLimit("calls", 2), centuryLimit("tokens", 100, "tokens")],
  plans: {
    free: [centuryLimit("calls", 3), centuryLimit("tokens", 200, "tokens")],
    pro: [centuryLimit("calls", 10), centuryLimit("tokens", 1_000, "tokens")],
  },
};
export const ENDPOINT = { policy: "api", key: "header:user", planHeader: "X-Plan" };
/** Envoy's rule for the descriptor "tier=VALUE user=...", with more settings such as a plan. */
export const rule = (value: string, more: object) => {
  return { key: "tier", value, descriptors: [{ key: "user", policy: "api", ...more }] };
};
export const edge = (...descriptors: object[]) => ({
  envoy: { domains: { edge: { descriptors } } },
});
export const ACCESS = {
  anonymous: { permissions: ["check", "choose", "reset", "block"] },
  callers: {},
} as const;

export async function serve(context: TestContext, sections: object = {}) {
  const file = JSON.stringify({ policies: { api: API }, ...sections });
  const started = await serveFiles(context, { "tidegate.yaml": file });
  const { port } = started.service.addresses.admin;
  await started.service.ready();

  const askForwardAuth = (name: string, headers: object) =>
    started.http("GET", `/forward-auth/${name}`, undefined, {
      headers: { user: "ann", ...headers },
    });

  /** Returns the output of an admin command, or its error. */
  const runAdminCommand = async (line: string) => {
    const words = [...line.split(" "), "--url", `http://127.0.0.1:${port}`];
    const { stdout, stderr } = await runHere(words, { USER: "ada" });
    return stdout + stderr;
  };

  return { ...started, askForwardAuth, runAdminCommand, admin: adminOf(port) };
}
