// A node on which a test can deploy new versions of the configuration file, and run `tidegate` commands.

import { calendarWindow, slidingWindow, tokenBucket } from "tidegate";
import type { TestContext } from "vitest";
import { createConfiguration } from "../../../src/configuration.ts";
import { runHere } from "../../cli/support.ts";
import { startNode } from "./support.ts";

export const burst = (capacity: number, more = {}) =>
  tokenBucket({ name: "burst", capacity, refill: "1/d", ...more });
export const month = (limit: number) => calendarWindow({ name: "month", limit, per: "month" });
export const slidingPer = (window: string, limit: number) => slidingWindow({ limit, window });

/** The policy of the file, until a test deploys another. */
export const api = { limits: [burst(10), month(100)] };

/** Starts a node whose file has these settings. */
export async function setUp(t: TestContext, settings: object = {}) {
  const { store, policies } = await createConfiguration({
    policies: { api },
    ...settings,
  });
  const node = await startNode(t, { store, policies });
  const url = `http://127.0.0.1:${node.service.addresses.admin.port}`;
  return {
    ...node,
    url,
    /** Returns the changes that admins have made, without the reloads of `deploy`. */
    changes: async () => (await node.changes()).filter(({ kind }) => kind !== "reload"),
    /** Runs a `tidegate` command against the node. */
    cli: (line: string) => runHere([...line.split(" "), "--url", url]),
    /** Reloads the node with `next` as the policy "api" of its file. */
    deploy: async (next: object) =>
      node.service.reload({
        configuration: await createConfiguration({ ...settings, policies: { api: next } }),
      }),
    /** Returns the sizes of the limits that apply to a key, by default "ada". */
    limits: async (query = {}) =>
      (await node.explain({ policy: "api", key: "ada", ...query })).limits.map(
        ({ limit }) => limit,
      ),
    problems: async () => (await node.status()).nodes[0]!.problems.join("\n"),
  };
}
